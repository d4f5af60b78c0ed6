// Tests that a Wire (a socket) behaves the same for its owner on io_uring as on epoll.
#include "proxy/net/io_ring.h"

#include <netinet/in.h>
#include <poll.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include <algorithm>
#include <deque>
#include <functional>
#include <random>
#include <string>
#include <vector>

#include "proxy/net/files.h"
#include "proxy/net/polled_socket.h"
#include "tests/catch.h"

namespace azimuth::io_ring_test {
namespace {

// Both ends of a TCP connection. `socket` is the Wire under test, and reads at most `bite` bytes
// per event. `peer` is a plain socket that the test writes to.
struct End {
  PolledSocket socket;
  int peer = -1;
  std::string heard;
  size_t bite = 65536;
  // Stays -EAGAIN until the input ends. Then it holds the last read's result: 0 or a negative
  // errno.
  ssize_t end = -EAGAIN;
  int failure = 0;
  static inline std::vector<const End*> events_seen;

  End(EventLoop& loop, int listener) : peer(::socket(AF_INET, SOCK_STREAM, 0)) {
    sockaddr_in address{};
    socklen_t size = sizeof(address);
    ::getsockname(listener, reinterpret_cast<sockaddr*>(&address), &size);
    REQUIRE(::connect(peer, reinterpret_cast<sockaddr*>(&address), size) == 0);
    tune(peer, 0);
    socket.open(&loop, ::accept4(listener, nullptr, nullptr, SOCK_NONBLOCK), this);
    set_reading(true);
  }
  ~End() { hang_up(); }
  End(const End&) = delete;
  End& operator=(const End&) = delete;

  void set_reading(bool on) {
    socket.watch(on ? Wire::kReadable : 0,
                 [](void* self, int status, int) { static_cast<End*>(self)->on_event(status); });
  }
  void on_event(int status) {
    events_seen.push_back(this);
    if (status < 0) failure = socket->take_error(status);
    if (status >= 0) read();
  }
  void read() {
    static char bytes[65536];
    const ssize_t n = socket->read(bytes, bite);
    if (n > 0) heard.append(bytes, static_cast<size_t>(n));
    if (n > 0 || n == -EAGAIN) return;
    end = n;
    set_reading(false);
  }
  // Sends `bytes` from the peer without blocking. Returns how many bytes the kernel has accepted.
  size_t say(std::string_view bytes) const {
    const ssize_t n = ::send(peer, bytes.data(), bytes.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
    return static_cast<size_t>(std::max<ssize_t>(n, 0));
  }
  void hang_up() {
    if (peer >= 0) ::close(std::exchange(peer, -1));
  }
};

// Runs a test's steps on an io_uring. Each step is called once per loop iteration until it returns
// true.
class Script {
 public:
  std::deque<End> ends;

  Script() {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    REQUIRE(::bind(listener_.fd, reinterpret_cast<sockaddr*>(&address), sizeof(address)) == 0);
    REQUIRE(::listen(listener_.fd, 8) == 0);
  }
  End& connect() { return ends.emplace_back(loop_, listener_.fd); }
  void until(std::function<bool()> step) { steps_.push_back(std::move(step)); }
  void then(const std::function<void()>& step) {
    until([step] { return step(), true; });
  }
  // Sends small messages until every Wire receives through io_uring.
  void warm_up() {
    for (size_t round = 1; round <= 9; ++round) {
      then([this] { std::ranges::for_each(ends, [](End& end) { end.say("w"); }); });
      until([this, round] { return all([=](End& end) { return end.heard.size() == round; }); });
    }
    then([this] { std::ranges::for_each(ends, [](End& end) { end.heard.clear(); }); });
  }
  bool all(const std::function<bool(End&)>& holds) { return std::ranges::all_of(ends, holds); }

  void run() {
    Result<std::unique_ptr<IoRing>> ring = IoRing::make();
    Timer tick(&loop_, [] {});
    tick.start(1, 1);
    const uint64_t deadline_ms = loop_.now_ms() + 120'000;
    const auto next = [&] {
      if (ring.ok() && steps_.front()()) steps_.pop_front();
      if (ring.ok() && !steps_.empty() && loop_.now_ms() < deadline_ms) return;
      ends.clear();
      tick.close();
      loop_.finish();
    };
    if (ring.ok()) {
      (*ring)->run(loop_, next);
      CHECK(steps_.empty());
    } else {
      loop_.run(next);
      WARN("not tested, since io_uring is missing: " << ring.error().message);
    }
  }

 private:
  EventLoop loop_{nullptr};
  const OwnedFd listener_{::socket(AF_INET, SOCK_STREAM, 0)};
  std::deque<std::function<bool()>> steps_;
};

TEST_CASE("ring: every byte arrives once and in order, through pauses and large messages") {
  std::mt19937 random(GENERATE(1U, 2U, 3U));
  std::string text(3 * kMiB, '\0');
  for (char& c : text) c = static_cast<char>(random());
  Script script;
  End& end = script.connect();
  size_t sent = 0, most_ahead = 0;
  script.until([&] {
    const size_t size = 1 + random() % (random() % 20 == 0 ? 200'000 : 300);
    if (sent - end.heard.size() < 1000) sent += end.say(std::string_view(text).substr(sent, size));
    if (sent == text.size()) end.hang_up();
    end.bite = random() % 4 == 0 ? 1 + random() % 100 : 65536;
    most_ahead = std::max(most_ahead, end.socket->received_ahead());
    if (end.socket->received_ahead() != 0) {
      CHECK((end.socket->has_input() && !end.socket->at_end() && end.socket->splice_fd() < 0));
    }
    if (end.end == -EAGAIN) return end.set_reading(random() % 16 != 0), false;
    CHECK(end.end == 0);
    CHECK((end.heard == text));
    CHECK(most_ahead > 0);
    return true;
  });
  script.run();
}

TEST_CASE("ring: more wires speak at once than it has buffers and completions") {
  rlimit files{};
  ::getrlimit(RLIMIT_NOFILE, &files);
  files.rlim_cur = files.rlim_max;
  ::setrlimit(RLIMIT_NOFILE, &files);
  Script script;
  while (script.ends.size() < std::min<rlim_t>(1500, files.rlim_max / 3)) script.connect();
  const std::string large(30'000, 'x');
  script.warm_up();
  script.then([&] {
    for (End& end : script.ends) CHECK(end.say(large) == large.size());
  });
  script.until([&] { return script.all([&](End& end) { return end.heard == large; }); });
  script.then([&] { std::ranges::for_each(script.ends, [](End& end) { end.heard.clear(); }); });
  script.warm_up();
  script.then([&] { std::ranges::for_each(script.ends, [](End& end) { end.socket.close(); }); });
  script.until([&] {
    char byte = 0;
    return script.all([&](End& end) { return ::recv(end.peer, &byte, 1, MSG_DONTWAIT) == 0; });
  });
  script.run();
}

TEST_CASE("ring: a wire that takes a closed one's descriptor gets none of its bytes") {
  Script script;
  End& old = script.connect();
  script.warm_up();
  script.then([&] {
    old.say("for the old");
    const int fd = old.socket.fd();
    old.socket.close();
    old.hang_up();
    const End& next = script.connect();
    CHECK(next.socket.fd() == fd);
    next.say("for the new");
  });
  script.until([&] { return !script.ends.back().heard.empty(); });
  script.then([&] {
    CHECK(script.ends.back().heard == "for the new");
    CHECK(old.heard.empty());
  });
  script.run();
}

TEST_CASE("ring: a reset is reported as one") {
  Script script;
  End& end = script.connect();
  script.warm_up();
  script.then([&] {
    const linger at_once{1, 0};
    ::setsockopt(end.peer, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once));
    end.hang_up();
  });
  script.until([&] { return end.end != -EAGAIN || end.failure != 0; });
  script.then([&] { CHECK(end.failure == -ECONNRESET); });
  script.run();
}

TEST_CASE("ring: the end of one connection is reported before later input of another") {
  Script script;
  End& leaves = script.connect();
  End& speaks = script.connect();
  script.warm_up();
  script.then([&] {
    End::events_seen.clear();
    leaves.hang_up();
    pollfd arrival{leaves.socket.fd(), POLLIN, 0};
    ::poll(&arrival, 1, 60'000);
    speaks.say("later");
  });
  script.until([&] { return speaks.heard == "later"; });
  script.then([&] { CHECK(End::events_seen.front() == &leaves); });
  script.run();
}

TEST_CASE("ring: a send to a full socket ends at once, and does not hold up the others") {
  Script script;
  End& full = script.connect();
  End& other = script.connect();
  const std::string large(kMiB, 'x');
  script.until([&] {
    std::vector<IoRing::Send> sends{{full.socket.fd(), large}, {-1, "a"}, {other.socket.fd(), "b"}};
    IoRing::current()->send(sends);
    CHECK(sends[1].taken == 0);
    CHECK(sends[2].taken == 1);
    return sends[0].taken == 0;
  });
  script.run();
}

}  // namespace
}  // namespace azimuth::io_ring_test
