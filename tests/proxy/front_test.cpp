// Tests that a new client protocol can be added through the Front interface alone. A toy protocol
// runs on a real Worker, which forwards to a real redis-server.
#include "proxy/data/front.h"

#include <array>
#include <future>
#include <iterator>
#include <map>
#include <sstream>
#include <thread>

#include "proxy/command/dispatch.h"
#include "tests/catch.h"
#include "tests/proxy/link_stage.h"

namespace azimuth::front_test {
namespace {

// Implements the toy protocol. A request is a line of words, such as "MGET a b". A reply is a line
// with each value in brackets, such as "[1][2]".
class LineFront final : public Front {
 public:
  explicit LineFront(Worker& worker) : worker_(worker) {}

  void on_readable(Client& client) override {
    std::array<char, 64> bytes{};  // small, so that lines arrive in pieces
    const size_t size = worker_.clients().receive(client, bytes.data(), bytes.size());
    if (size == 0) return;
    if (!client.input) client.input = std::make_unique<Input>();
    client.input->bytes.append(bytes.data(), size);
    on_resume(client);
  }

  void on_resume(Client& client) override {
    while (client.input && client.wait == Wait::kNone && !client.close_after_flush) {
      const size_t end = client.input->bytes.find('\n');
      if (end == std::string::npos) return;
      if (run(client, client.input->bytes.substr(0, end)) == Step::kWait || client.closing) return;
      if (client.input && client.input->bytes.erase(0, end + 1).empty()) client.input.reset();
      if (client.wait != Wait::kAnswer && client.wait != Wait::kBlocked)
        end_request(client.session);
    }
  }

  bool translates() const override { return true; }

  void on_reply(Client& client, std::string_view bytes) override {
    Partial& reply = replies_[client.id];
    while (!bytes.empty()) {
      bool whole = false;
      const size_t size = reply.cursor.feed(bytes.data(), bytes.size(), whole);
      AZIMUTH_CHECK(!reply.cursor.failed());
      reply.text += bytes.substr(0, size);
      bytes.remove_prefix(size);
      if (whole) worker_.clients().write(client, line_of(std::exchange(reply, {}).text));
    }
  }

 private:
  struct Partial {
    ReplyCursor cursor;
    std::string text;
  };

  Step run(Client& client, const std::string& line) {
    std::istringstream in(line);
    const std::vector<std::string> words(std::istream_iterator<std::string>(in), {});
    const std::string resp =
        encode_request(std::vector<std::string_view>(words.begin(), words.end()));
    RequestFrame frame;
    ProtocolError error;
    frame_request(resp.data(), resp.data() + resp.size(), kAuthenticatedLimits, frame, error);
    return dispatch(worker_, client, {frame, resp, BlockRef(), false});
  }

  static std::string line_of(std::string_view reply) {
    std::string line;
    ReplyReader reader(reply);
    for (ReplyElement value; reader.next(value);) {
      if (value.is_aggregate()) continue;
      const std::string_view text =
          value.is_error() ? value.text.substr(0, value.text.find(' ')) : value.text;
      line += "[" + (value.type == ':' ? std::to_string(value.integer) : std::string(text)) + "]";
    }
    return line + "\n";
  }

  Worker& worker_;
  std::map<uint64_t, Partial> replies_;
};

// One worker on its own thread, with a LineFront on a loopback port.
class LineProxy {
 public:
  explicit LineProxy(const SocketAddress& redis) {
    const int listener = listen_on(*numeric_address(tcp_endpoint("127.0.0.1", 0)), 0);
    REQUIRE(listener >= 0);
    endpoint_ = *parse_endpoint(local_text(listener));
    const auto settings = std::make_shared<Settings>();
    settings->listen.emplace_back().address = endpoint_;
    settings->redis.emplace().address = *parse_endpoint(address_text(redis, false));
    settings->redis->connect_timeout_ms = settings->hold.timeout_ms = 60'000;
    const auto topology =
        std::make_shared<Topology>(single_redis("a", "", "", settings->redis->address));
    process_.lease.grant_for_ever();
    process_.workers.push_back(std::make_unique<Worker>(process_, 0, settings, topology, redis));
    Worker& worker = *process_.workers.front();
    process_.applied.set_workers(1, [&worker](unsigned) { worker.wake(); });
    worker.add_listener(listener, 0, std::make_unique<LineFront>(worker));
    thread_ = std::thread([&worker] { worker.run(); });
  }
  ~LineProxy() {
    process_.workers.front()->post([](Worker& worker) { worker.stop(); });
    thread_.join();
  }
  SocketAddress address() const { return *numeric_address(endpoint_); }
  // Runs `task` on the worker's thread for each client, and blocks until all calls have returned.
  void for_each_client(const std::function<void(Worker&, Client&)>& task) const {
    const auto done = std::make_shared<std::promise<void>>();
    const std::future<void> ended = done->get_future();
    REQUIRE(process_.workers.front()->post([&task, done](Worker& worker) {
      worker.clients().for_each([&](Client& each) { task(worker, each); });
      done->set_value();
    }));
    ended.wait();
  }

 private:
  Endpoint endpoint_;
  Process process_;
  std::thread thread_;
};

class LineClient {
 public:
  explicit LineClient(const LineProxy& proxy) : fd_(connect_to(proxy.address())) {
    REQUIRE(fd_ >= 0);
    ::fcntl(fd_, F_SETFL, 0);
    const timeval patience{60, 0};
    ::setsockopt(fd_, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
  }
  ~LineClient() { ::close(fd_); }
  LineClient(const LineClient&) = delete;
  LineClient& operator=(const LineClient&) = delete;

  void send(std::string_view lines) const {
    REQUIRE(::send(fd_, lines.data(), lines.size(), MSG_NOSIGNAL) == std::ssize(lines));
  }
  std::string receive(ptrdiff_t lines) const {
    std::string text;
    std::array<char, 16384> bytes{};
    while (lines > 0) {
      const ssize_t size = ::recv(fd_, bytes.data(), bytes.size(), 0);
      if (size < 0 && errno == EINTR) continue;
      if (size <= 0) return text + (size == 0 ? "(closed)" : "(failed)");
      text.append(bytes.data(), static_cast<size_t>(size));
      lines -= std::count(bytes.data(), bytes.data() + size, '\n');
    }
    return text;
  }
  std::string ask(std::string_view lines) const {
    send(lines);
    return receive(std::count(lines.begin(), lines.end(), '\n'));
  }

 private:
  int fd_;
};

TEST_CASE("a ticket wakes its client from one wait, and from no later one") {
  const stage::RedisServer redis;
  const LineProxy proxy(redis.address());
  const LineClient client(proxy);
  REQUIRE(client.ask("INCR n\n") == "[1]\n");
  Ticket first, second;
  bool stays = false, continued = false;
  proxy.for_each_client([&](Worker& worker, Client& each) {
    first = park(each, Wait::kAnswer);
    second = park(each, Wait::kAnswer);
    worker.parking().wake(first);
    worker.parking().wake(each, Wait::kDrain);
    worker.parking().continue_command(first, [&] { continued = true; });
    stays = each.wait == Wait::kAnswer;
  });
  CHECK(stays);
  CHECK_FALSE(continued);
  client.send("INCR n\n");
  proxy.for_each_client(
      [&](Worker& worker, Client&) { worker.parking().wake_at(worker.now_ms() + 1, second); });
  CHECK(client.receive(1) == "[2]\n");
}

TEST_CASE("a front for another protocol gets every reply to translate, in order") {
  const stage::RedisServer redis;
  const LineProxy proxy(redis.address());
  const LineClient client(proxy), other(proxy);

  SECTION("replies and errors of Redis") {
    CHECK(client.ask("SET k v\nGET k\nINCR n\nMGET k none n\nLPOP k\n") ==
          "[OK]\n[v]\n[1]\n[v][][1]\n[WRONGTYPE]\n");
    CHECK(redis.ask("GET k") == "$1\r\nv\r\n");
  }
  SECTION("azimuth's own replies, and requests that have to wait") {
    CHECK(client.ask(
              "INCR n\nCLIENT SETNAME me\nSELECT 1\nINCR n\nCLIENT GETNAME\nSELECT 0\nINCR n\n") ==
          "[1]\n[OK]\n[OK]\n[1]\n[me]\n[OK]\n[2]\n");
  }
  SECTION("a transaction") {
    CHECK(client.ask("MULTI\nINCR n\nINCR n\nEXEC\nGET n\n") ==
          "[OK]\n[QUEUED]\n[QUEUED]\n[1][2]\n[2]\n");
  }
  SECTION("a blocking command") {
    client.send("BLPOP jobs 0\nLLEN jobs\n");
    CHECK(other.ask("RPUSH jobs one\n") == "[1]\n");
    CHECK(client.receive(2) == "[jobs][one]\n[0]\n");
  }
  SECTION("published messages") {
    CHECK(client.ask("SUBSCRIBE news\n") == "[subscribe][news][1]\n");
    CHECK(other.ask("PUBLISH news hello\n") == "[1]\n");
    CHECK(client.receive(1) == "[message][news][hello]\n");
  }
  SECTION("a large reply, which would be spliced to a RESP client") {
    REQUIRE(client.ask("SETRANGE big 3000000 end\n") == "[3000003]\n");
    const std::string expected = "[" + std::string(3'000'000, '\0') + "end]\n[3000003]\n";
    for (const char* connection : {"shared", "the client's own"}) {
      CAPTURE(connection);
      const bool intact = client.ask("GET big\nSTRLEN big\n") == expected;
      REQUIRE(intact);
    }
  }
  SECTION("the last reply before the connection closes") {
    CHECK(client.ask("INCR n\nQUIT\nINCR n\n") == "[1]\n[OK]\n(closed)");
  }
}

}  // namespace
}  // namespace azimuth::front_test
