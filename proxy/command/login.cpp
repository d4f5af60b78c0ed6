// AUTH, HELLO and RESET: what a session is.
#include "proxy/command/handlers.h"
#include "session/hello.h"
#include "session/reply_writer.h"

namespace azimuth {
namespace {

// As the server in use does it; where that is not known, as Redis 7.0.
HelloRequest read_hello(const Worker& worker, std::span<const std::string_view> args) {
  const ExtraCommands* const server = worker.extra_commands();
  const bool whole = server != nullptr && server->lists(CommandId::kClientSetinfo);  // since 7.2
  return parse_hello(args, whole ? HelloManner::kWhole : HelloManner::kStepByStep);
}

// A request without a mistake that is read in either manner as this one was: by the time that
// finish_hello reads it the server may be another one.
std::string encode_steps(const HelloRequest& hello) {
  std::vector<std::string_view> words = {"HELLO", hello.protocol == 3 ? "3" : "2"};
  for (const HelloStep& step : hello.steps) {
    if (step.kind == HelloStep::Kind::kAuth) {
      words.insert(words.end(), {"AUTH", step.user, step.password});
    } else {
      words.insert(words.end(), {"SETNAME", step.name});
    }
  }
  return encode_request(words);
}

// AUTH is judged by Redis, on a connection that only ever logs in: every user's name and password
// are checked there, and logging in there changes nothing for anybody else.
Step ask_login(Worker& worker, Client& client, std::string_view bytes, Continuation then) {
  Entry entry = entry_of_ours(client);
  entry.repeatable = true;  // who logs in twice is logged in
  await_reply(client, worker.backend().pool().login_judge(), entry, bytes, then,
              Topic::kSessionChange);
  return Step::kDone;
}

// On a connection of its own the client's login must change there too; Redis does both at once.
Step ask_own(Client& client, const Request& request, Continuation then) {
  client.dedicated->taint();
  client.dedicated->wear_name();
  client.dedicated->prove_in_step();
  await_reply(client, *client.dedicated, entry_of_ours(client), request.bytes, then,
              Topic::kSessionChange);
  return Step::kDone;
}

// Redis keeps the database when the user changes, even one that the new user may not SELECT: only a
// connection that changes its user in the same way can do that. (The same login again changes
// none.)
void keep_database(Worker& worker, Client& client, std::string_view user, std::string_view secret) {
  const Identity& now = *client.identity;
  const bool same = now.logged_in && now.user == user && now.secret == secret;
  if (client.session.db == 0 || same) return;
  if (client.dedicated == nullptr) worker.backend().pool().lend(client);
  client.keep_dedicated = true;
}

// The reply to HELLO. On a connection of the client's own, Redis has done what it asked.
void finish_server_info(Worker& worker, Client& client, const std::string& reply) {
  if (client.dedicated != nullptr && !client.extra().deferred.empty()) {
    const std::vector<std::string> args = take_deferred(client);
    const HelloRequest hello = parse_hello(views(args));
    const HelloStep* const login = hello.auth();
    const bool failed = reply.starts_with('-');
    if (!failed) {
      if (hello.protocol) client.session.protocol = static_cast<uint8_t>(*hello.protocol);
      client.dedicated->set_protocol(client.session.protocol);
      worker.backend().pool().renew_identity(client);
    }
    if (login != nullptr) {
      // (An error may mean that Redis has not looked at the password.)
      failed ? lose_name(client) : log_in(worker, client, login->user, login->password);
    }
  }
  answer(worker, client, with_client_id(reply, "id", client.id));
}

Step hello_on_own(Client& client, const Request& request) {
  ask_own(client, request, finish_server_info);
  if (client.dedicated != nullptr)
    ask_state(client, parse_hello(all_args(request)).set_name() != nullptr);
  return Step::kDone;
}

// The end of HELLO: the protocol changes, and Redis tells about itself in it.
void switch_protocol(Worker& worker, Client& client, const HelloRequest& hello) {
  if (!hello.error.empty()) return answer(worker, client, hello.error);
  if (const std::optional<bool> lets = worker.backend().login().lets(client); lets != true) {
    if (lets) return answer(worker, client, kHelloNoAuthReply);
    if (worker.backend().losses().ends_unknown(client, client.last_command, false)) return;
    return answer(worker, client, worker.backend().login().why_not_known());
  }
  if (hello.protocol) client.session.protocol = static_cast<uint8_t>(*hello.protocol);
  worker.backend().pool().renew_identity(client);
  Entry entry = entry_of_ours(client);
  entry.repeatable = true;
  await_reply(client, worker.backend().pool().shared(*client.identity, Role::kReads), entry,
              hello_again(client.session.protocol), finish_server_info, Topic::kSessionChange);
}

void finish_hello(Worker& worker, Client& client, const std::string& reply);

// HELLO's steps take effect in their order, each before the next is looked at. AUTH needs Redis's
// word: finish_hello comes back here with the step behind it.
void take_steps(Worker& worker, Client& client, const HelloRequest& hello, size_t first) {
  for (size_t i = first; i < hello.steps.size(); ++i) {
    const HelloStep& step = hello.steps[i];
    if (step.kind == HelloStep::Kind::kSetName) {
      if (hello.whole && worker.backend().login().lets(client) != true) break;
      client.session.set_name(step.name);
      worker.backend().floors().enter_scope(client);
      continue;
    }
    client.extra().hello_step = i;
    if (std::max(step.user.size(), step.password.size()) > kUnauthBulkBytesMax) {
      client.extra().deferred.clear();
      return answer(worker, client, kWrongPassReply);  // as handle_auth()
    }
    // (As HELLO: AUTH may have been renamed.)
    const std::vector<std::string_view> auth = {"HELLO", "2", "AUTH", step.user, step.password};
    ask_login(worker, client, encode_request(auth), finish_hello);
    return;
  }
  if (client.extra_) client.extra_->deferred.clear();
  switch_protocol(worker, client, hello);
}

void finish_hello(Worker& worker, Client& client, const std::string& reply) {
  const std::vector<std::string> args = take_deferred(client);
  if (reply.starts_with('-')) return answer(worker, client, reply);
  client.extra().deferred = encode_request(views(args));
  const HelloRequest hello = parse_hello(views(args));
  const size_t step = client.extra().hello_step;
  const HelloStep& login = hello.steps[step];
  log_in(worker, client, login.user, login.password);
  take_steps(worker, client, hello, step + 1);
}

std::string_view or_user(std::span<const std::string_view> args) {
  return args.size() == 3 ? args[1] : std::string_view("default");
}

// Redis has accepted name and password, whatever else may have failed since.
void confirm_login(Worker& worker, Client& client, const std::string& reply) {
  answer(worker, client, reply.starts_with("-WRONGPASS") ? std::string_view(reply) : kOkReply);
}

void finish_auth(Worker& worker, Client& client, const std::string& reply) {
  const std::vector<std::string> args = take_deferred(client);
  if (!reply.starts_with("+OK")) return answer(worker, client, reply);
  log_in(worker, client, or_user(views(args)), args.back());
  if (client.dedicated != nullptr) return answer(worker, client, reply);
  Upstream& reads = worker.backend().pool().shared(*client.identity, Role::kReads);
  // (Without a primary it was this node's own Redis that has judged, and there is nobody else.)
  if (reads.ready() || worker.backend().topology().vacant()) return answer(worker, client, reply);
  // Not before the new identity has a connection: the password may change behind this answer, and
  // who is in stays in.
  Entry entry = entry_of_ours(client);
  entry.repeatable = true;
  await_reply(client, reads, entry, hello_again(client.session.protocol), confirm_login);
}

}  // namespace

std::string with_client_id(const std::string& reply, std::string_view key, uint64_t id) {
  ReplyReader reader(reply);
  ReplyElement element;
  if (!reader.next(element) || !element.is_aggregate()) return reply;
  while (reader.next(element)) {
    if (element.text != key) continue;
    const size_t from = reply.size() - reader.rest().size();
    if (!reader.next(element)) break;
    const size_t to = reply.size() - reader.rest().size();
    return reply.substr(0, from) + ":" + std::to_string(id) + "\r\n" + reply.substr(to);
  }
  return reply;
}

void lose_name(Client& client) { client.keep_dedicated = client.nameless = true; }

void log_in(Worker& worker, Client& client, std::string_view user, std::string_view secret) {
  client.nameless = false;
  client.session.authenticated = true;
  worker.backend().pool().adopt(
      client, worker.backend().pool().identity(true, user, secret, client.session.protocol,
                                               client.session.db));
}

Step handle_auth(Worker& worker, Client& client, const Request& request) {
  // Redis 7.0 takes AUTH with one or two arguments; more is a syntax error, and its to answer.
  if (!drained_or_wait(client)) return Step::kWait;
  for (std::string_view arg : request.args()) {
    // The connection that asks may not be logged in itself, and Redis would cut it.
    if (arg.size() > kUnauthBulkBytesMax) {
      answer(worker, client, kWrongPassReply);
      return Step::kDone;
    }
  }
  const std::span<const std::string_view> args = request.args();
  keep_database(worker, client, or_user(args), args.back());
  defer(client, request);
  if (client.dedicated != nullptr) return ask_own(client, request, finish_auth);
  return ask_login(worker, client, request.bytes, finish_auth);
}

Step handle_hello(Worker& worker, Client& client, const Request& request) {
  if (!drained_or_wait(client)) return Step::kWait;
  defer(client, request);
  if (client.dedicated != nullptr) return hello_on_own(client, request);
  const std::vector<std::string> args = take_deferred(client);
  const HelloRequest hello = read_hello(worker, views(args));
  if (hello.auth() != nullptr) {
    keep_database(worker, client, hello.auth()->user, hello.auth()->password);
    defer(client, request);
    if (client.dedicated != nullptr) return hello_on_own(client, request);
  }
  if (hello.whole && hello.auth() != nullptr) client.extra().deferred = encode_steps(hello);
  take_steps(worker, client, hello, 0);
  return Step::kDone;
}

Step handle_reset(Worker& worker, Client& client) {
  if (!drained_or_wait(client)) return Step::kWait;
  if (client.dedicated != nullptr) {
    client.dedicated->taint();  // Redis forgets its state by closing it
    worker.backend().pool().take_back(client);
  }
  apply_reset(client.session);
  worker.clients().apply_listener(client);
  client.keep_dedicated = client.opaque = client.nameless = false;
  client.extra_.reset();
  worker.backend().pool().adopt(client, worker.backend().pool().default_identity());
  answer(worker, client, kResetReply);
  worker.backend().login().begin(client);
  return Step::kDone;
}

}  // namespace azimuth
