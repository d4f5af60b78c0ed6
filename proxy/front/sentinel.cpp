// Serves the clients of a listener with protocol = "sentinel", which stands in for Redis Sentinel's
// port. The "master" that clients are told of is an azimuth node. A Directory lists those nodes.
//
// Invariant (I9): this code never calls dispatch(), so nothing that these clients send reaches
// Redis. That is why the listener can have its own password or none, and can answer while Redis is
// down. Owned by one worker.
#include <openssl/crypto.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "conf/key_patterns.h"
#include "proxy/command/handlers.h"
#include "proxy/front/fronts.h"
#include "proxy/front/sentinel_client.h"
#include "session/hello.h"
#include "session/reply_writer.h"
#include "session/words.h"

namespace azimuth {
namespace {

// One connection to a Sentinel listener: its login, protocol and subscriptions, and the few
// commands that client libraries send to a Sentinel. It has no socket, and no way to Redis.
class SentinelSession {
 public:
  explicit SentinelSession(std::uint64_t client_id = 0) : client_id_(client_id) {}

  std::uint64_t client_id() const { return client_id_; }
  bool subscribed() const { return !channels_.empty() || !patterns_.empty(); }

  // Runs a command, which has at least its name, and returns the whole reply.
  std::string run(Client& client, Args args, const SentinelSettings& login,
                  const SentinelView& view) {
    std::string reply = answer(client, args, login, view);
    if (reply.starts_with("-WRONGPASS"))
      Worker::of(client.wire).audit().on_failed_login(client, "");
    // CLIENT REPLY does not suppress the confirmations of SUBSCRIBE and its variants.
    if (!reply_wanted(state_) && !lower_case(args[0]).ends_with("subscribe")) reply.clear();
    end_request(state_);
    return reply;
  }

  // Returns the frames to send this client for a published message; empty if the client has not
  // subscribed.
  std::string deliver(const char* channel, std::string_view message) const {
    std::string tail;
    append_bulk(tail, channel);
    append_bulk(tail, message);
    std::string out = channels_.contains(channel) ? push("message", 3) + tail : "";
    for (const std::string& pattern : patterns_) {
      if (!matches_pattern(pattern, channel)) continue;
      out += push("pmessage", 4);
      append_bulk(out, pattern);
      out += tail;
    }
    return out;
  }

 private:
  using Names = std::set<std::string>;

  std::string answer(const Client& client, Args args, const SentinelSettings& login,
                     const SentinelView& view) {
    const std::string command = lower_case(args[0]);
    const Args rest = args.subspan(1);
    logged_in_ = logged_in_ || login.password.empty();
    if (command == "quit") return std::string(kOkReply);
    if (command == "hello") return hello(args, login, view.serving);
    if (command == "auth") {
      if (rest.empty() || rest.size() > 2) return std::string(kSyntaxErrorReply);
      const bool right = log_in(login, rest.size() == 2 ? rest[0] : "default", rest.back());
      return std::string(right ? kOkReply : kWrongPassReply);
    }
    if (!logged_in_) return std::string(kNoAuthReply);
    if (command == "sentinel") return sentinel_reply(view, args, state_.protocol, opening_);
    if (command == "ping") return ping(rest);
    if (command == "client") return sentinel_client_reply(args, state_, describe(client, login));
    if (command == "command") return sentinel_commands_reply(args, state_.protocol);
    if (command == "acl" && rest.size() == 1 && same_word(rest[0], "whoami"))
      return bulk_reply(login.username);
    if (command == "subscribe") return subscribe(command, channels_, rest);
    if (command == "psubscribe") return subscribe(command, patterns_, rest);
    if (command == "unsubscribe") return unsubscribe(command, channels_, rest);
    if (command == "punsubscribe") return unsubscribe(command, patterns_, rest);
    std::string out;
    if (command == "info") {
      append_bulk(out, sentinel_info(view));
    } else if (command == "role") {
      append_array(out, 2);
      append_bulk(out, "sentinel");
      append_array(out, view.names.size());
      for (const std::string& name : view.names) append_bulk(out, name);
    } else {
      out = error_line("unknown command '" + std::string(args[0].substr(0, 128)) +
                       "': this is azimuth's Sentinel port; data is at " +
                       to_string(view.master.address));
    }
    return out;
  }

  // A listener without a password accepts any password, because some clients send it their Redis
  // password.
  bool log_in(const SentinelSettings& login, std::string_view user, std::string_view password) {
    const bool right =
        login.password.empty() ||
        (user == login.username && password.size() == login.password.size() &&
         CRYPTO_memcmp(password.data(), login.password.data(), password.size()) == 0);
    logged_in_ = logged_in_ || right;
    return right;
  }

  std::string hello(Args args, const SentinelSettings& login, bool serving) {
    const HelloRequest request = parse_hello(args, HelloManner::kWhole);
    if (!request.error.empty()) return request.error;
    const HelloStep* const auth = request.auth();
    if (auth != nullptr && !log_in(login, auth->user, auth->password)) {
      return std::string(kWrongPassReply);
    }
    if (!logged_in_) return std::string(kHelloNoAuthReply);
    // Fail the handshake, because Lettuce tries the next Sentinel only if it cannot connect.
    // LOADING is the one error that redis-py also treats as a connection failure.
    if (!serving) return "-LOADING azimuth: this node cannot reach a primary; ask another one\r\n";
    state_.protocol = static_cast<std::uint8_t>(request.protocol.value_or(state_.protocol));
    if (const HelloStep* const named = request.set_name()) state_.set_name(named->name);
    std::string out;
    append_map(out, state_.protocol, 6);
    for (const char* word : {"server", "redis", "version"}) append_bulk(out, word);
    append_bulk(out, kSentinelVersion);
    append_bulk(out, "proto");
    append_integer(out, state_.protocol);
    append_bulk(out, "id");
    append_integer(out, static_cast<std::int64_t>(client_id_));
    for (const char* word : {"mode", "sentinel", "modules"}) append_bulk(out, word);
    append_array(out, 0);
    return out;
  }

  std::string ping(Args args) const {
    const bool as_push = subscribed() && state_.protocol == 2;
    if (!as_push && args.empty()) return "+PONG\r\n";
    std::string out = as_push ? push("pong", 2) : "";
    append_bulk(out, args.empty() ? "" : args[0]);
    return out;
  }

  ClientDescription describe(const Client& client, const SentinelSettings& login) const {
    ClientDescription self;
    self.id = client_id_;
    self.addr = client.wire.peer_text();
    self.laddr = client.wire.local_text();
    self.user = login.username;
    self.sub = static_cast<int>(channels_.size());
    self.psub = static_cast<int>(patterns_.size());
    return self;
  }

  std::string subscribe(std::string_view command, Names& names, Args wanted) {
    if (wanted.empty()) {
      return error_line("wrong number of arguments for '" + std::string(command) + "' command");
    }
    Names all = names;
    for (const std::string_view name : wanted) {
      all.emplace(name);
      if (name.size() > kSentinelChannelBytesMax || all.size() > kSentinelChannelsMax) {
        return error_line("azimuth: too many or too long channels for a Sentinel port");
      }
    }
    std::string out;
    for (const std::string_view name : wanted)
      out += confirmation(command, &*names.emplace(name).first);
    return out;
  }

  std::string unsubscribe(std::string_view command, Names& names, Args unwanted) {
    std::vector<std::string> leaving(unwanted.begin(), unwanted.end());
    if (leaving.empty()) leaving.assign(names.begin(), names.end());
    if (leaving.empty()) return confirmation(command, nullptr);
    std::string out;
    for (const std::string& name : leaving) {
      names.erase(name);
      out += confirmation(command, &name);
    }
    return out;
  }

  // Returns the header of a push with `elements` elements, followed by the first element, `kind`.
  std::string push(std::string_view kind, int elements) const {
    std::string out = (state_.protocol == 3 ? ">" : "*") + std::to_string(elements) + "\r\n";
    append_bulk(out, kind);
    return out;
  }

  std::string confirmation(std::string_view command, const std::string* name) const {
    std::string out = push(command, 3);
    name != nullptr ? append_bulk(out, *name) : append_null(out, state_.protocol);
    append_integer(out, static_cast<std::int64_t>(channels_.size() + patterns_.size()));
    return out;
  }

  std::uint64_t client_id_;
  Session state_;
  bool logged_in_ = false;
  SentinelOpening opening_ = SentinelOpening::kNone;
  Names channels_, patterns_;
};

std::string host_and_port(const Endpoint& address) {
  return address.host + " " + std::to_string(address.port);
}

// The address of some node that served in `before` and does not in `now`, or null.
const ServiceAddress* lost_master(const Directory& before, const Directory& now) {
  for (const DirectoryEntry& node : before.others) {
    const auto remains = [&](const DirectoryEntry& each) {
      return each.serving && each.id == node.id;
    };
    if (!node.serving || std::any_of(now.others.begin(), now.others.end(), remains)) continue;
    if (const auto* address = node.find_any({Service::kRedis, Service::kRedisTls})) return address;
  }
  return nullptr;
}

class SentinelFront final : public Front {
 public:
  explicit SentinelFront(Worker& worker) : worker_(worker) {}

  void on_readable(Client& client) override {
    Clients& clients = worker_.clients();
    const ReceiveBuffer::Space space = worker_.receive_buffer().space();
    const size_t n =
        clients.receive(client, space.data, std::min(space.size, kSentinelRequestBytesMax));
    if (n == 0) return;
    // Move the input out first, because disconnecting the client frees `client.input`.
    std::unique_ptr<Input> input =
        client.input ? std::move(client.input) : std::make_unique<Input>();
    input->bytes.append(space.data, n);
    input->bytes = std::string(answer_all(client, input->bytes));
    if (client.closing || client.close_after_flush || input->bytes.empty()) return;
    if (input->bytes.size() <= kSentinelRequestBytesMax) {
      client.input = std::move(input);
      return;
    }
    clients.write(client, error_line("Protocol error: too big a request for a Sentinel port"));
    clients.close_when_flushed(client);
  }

  void on_resume(Client&) override {}  // Sentinel clients never wait.

  // Tells subscribers when a node has stopped serving, since it may be the one that they use.
  void on_tick() override {
    const std::shared_ptr<const Directory> now = worker_.process().directory.read();
    if (std::exchange(was_serving_, now->self.serving) && !was_serving_)
      publish("+sdown", "master ", "", &SentinelView::self);
    if (now->stopping && !std::exchange(withdrawn_, true)) withdraw();
    // A node that is not ready must not announce a new master, because it may itself be
    // partitioned.
    if (!now->ready || now == last_ready_) return;
    if (const ServiceAddress* const lost =
            last_ready_ ? lost_master(*last_ready_, *now) : nullptr) {
      publish("+switch-master", "", host_and_port(lost->named()) + " ", &SentinelView::master);
    } else if (last_ready_) {
      leave_avoided(*last_ready_, *now);
    }
    last_ready_ = now;
  }

 private:
  // Answers the complete requests in `bytes`, and returns the unconsumed bytes.
  std::string_view answer_all(Client& client, std::string_view bytes) {
    Clients& clients = worker_.clients();
    const SentinelView view = sentinel_view(worker_, client);
    RequestFrame frame;
    ProtocolError error;
    while (!bytes.empty() && !client.closing && !client.close_after_flush) {
      const FrameStatus status = frame_request(bytes.data(), bytes.data() + bytes.size(),
                                               kAuthenticatedLimits, frame, error);
      if (status == FrameStatus::kNeedMore) break;
      if (status == FrameStatus::kError) {
        worker_.metrics().count_error(ErrorKind::kProtocol);
        clients.write(client, protocol_error_reply(error));
        clients.close_when_flushed(client);
        break;
      }
      if (status == FrameStatus::kComplete) {
        std::vector<std::string_view> args;
        collect_args(frame, bytes.data(), args);
        const std::string reply =
            session_of(client).run(client, args, worker_.settings().sentinel, view);
        if (!reply.empty()) clients.write(client, reply);
        if (same_word(args[0], "quit")) clients.close_when_flushed(client);
        if (client.output_size() > kClientOutputHighBytes)
          clients.cut(client, CutReason::kOutputLimit);
      }
      bytes.remove_prefix(frame.size);
    }
    return bytes;
  }

  SentinelSession& session_of(const Client& client) {
    SentinelSession& session = sessions_[client.self.index];
    if (session.client_id() != client.id) session = SentinelSession(client.id);
    return session;
  }

  // Sends "<before>NAME <between>HOST PORT" for each master name, with the address of `node`.
  void publish(const char* channel, std::string_view before, std::string_view between,
               SentinelView::Node SentinelView::* node) {
    worker_.clients().for_each([&](Client& client) {
      if (client.front != this || !session_of(client).subscribed()) return;
      const SentinelView view = sentinel_view(worker_, client);
      publish_to(client, view, channel, before,
                 std::string(between) + host_and_port((view.*node).address));
    });
  }

  // Sends "<before>NAME <after>" for each master name.
  void publish_to(Client& client, const SentinelView& view, const char* channel,
                  std::string_view before, std::string_view after) {
    std::string out;
    for (const std::string& name : view.names) {
      out += session_of(client).deliver(channel,
                                        std::string(before) + name + " " + std::string(after));
    }
    if (!out.empty()) worker_.clients().write(client, out);
  }

  // At shutdown, points subscribers to another node, since they may listen to no other Sentinel.
  void withdraw() {
    worker_.clients().for_each([&](Client& client) {
      if (client.front != this || !session_of(client).subscribed()) return;
      const SentinelView view = sentinel_view(worker_, client);
      if (view.master.id == view.self.id) return;
      publish_to(client, view, "+switch-master", "",
                 host_and_port(view.self.address) + " " + host_and_port(view.master.address));
    });
  }

  // Sends +switch-master to the subscribers whose master has become impaired (see avoided_ids()).
  // Some libraries reconnect at every +switch-master. So other subscribers get no message, and no
  // subscriber is switched back when the impaired node recovers.
  void leave_avoided(const Directory& before, const Directory& now) {
    const std::vector<std::string> avoided = now.avoided_ids();
    if (avoided == before.avoided_ids()) return;
    worker_.clients().for_each([&](Client& client) {
      if (client.front != this || !session_of(client).subscribed()) return;
      const SentinelView::Node old = sentinel_view(worker_.settings(), before, client).master;
      const SentinelView view = sentinel_view(worker_.settings(), now, client);
      if (view.master.id == old.id || std::ranges::count(avoided, old.id) == 0) return;
      publish_to(client, view, "+switch-master", "",
                 host_and_port(old.address) + " " + host_and_port(view.master.address));
    });
  }

  Worker& worker_;
  // Indexed by ClientRef::index. An entry is reset when another client reuses the index.
  std::map<std::uint32_t, SentinelSession> sessions_;
  bool was_serving_ = false;
  bool withdrawn_ = false;
  std::shared_ptr<const Directory> last_ready_;  // The last directory in which this node was ready.
};

}  // namespace

std::unique_ptr<Front> make_sentinel_front(Worker& worker) {
  return std::make_unique<SentinelFront>(worker);
}

}  // namespace azimuth
