// A tap beside a Redis that answers when the test says so.
#include "proxy/group/redis/tap.h"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <string>

#include "tests/catch.h"
#include "tests/proxy/link_stage.h"

namespace azimuth::tap_test {

using namespace azimuth::stage;

// Listens at an abstract name that the kernel chooses.
inline int listen_at_unix_socket() {
  const int fd = ::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0);
  const sockaddr unnamed{.sa_family = AF_UNIX, .sa_data = {}};
  REQUIRE(::bind(fd, &unnamed, sizeof(sa_family_t)) == 0);
  REQUIRE(::listen(fd, 1) == 0);
  return fd;
}

// A tap that knows the position ("id", 100). The test plays Redis.
struct Tapped {
  explicit Tapped(bool on_unix_socket = false)
      : listener(on_unix_socket ? listen_at_unix_socket() : listen_anywhere()) {
    tap.set_target(bound_address(listener), {}, {});
    tap.set_lineage("id", 100);
    tap.set_wanted(true);
  }
  ~Tapped() {
    tap.close();
    ::close(redis);
    ::close(listener);
  }

  void say(std::string_view text) const {
    REQUIRE(::send(redis, text.data(), text.size(), MSG_NOSIGNAL) ==
            static_cast<ssize_t>(text.size()));
  }
  // Returns the bytes that have arrived by the time that `text` is among them.
  std::string hear(std::string_view text) {
    std::string heard;
    REQUIRE(loop.until([&] {
      char bytes[4096];
      const ssize_t n = ::recv(redis, bytes, sizeof(bytes), 0);
      if (n > 0) heard.append(bytes, static_cast<std::size_t>(n));
      return heard.find(text) != std::string::npos;
    }));
    return heard;
  }
  // Accepts the tap's next connection, which must ask for the stream behind the known position.
  void accept_psync() {
    if (redis >= 0) ::close(redis);
    REQUIRE(loop.until(
        [&] { return (redis = ::accept4(listener, nullptr, nullptr, SOCK_NONBLOCK)) >= 0; }));
    hear("rdb-filter-only");
    say("+OK\r\n+OK\r\n");
    REQUIRE(hear("psynC") == "*3\r\n$5\r\npsynC\r\n$2\r\nid\r\n$3\r\n101\r\n");
  }

  Loop loop;
  const int listener;
  int redis = -1;
  std::uint64_t applied = 0;
  bool may_batch = true;
  Tap tap{&loop.loop,
          {.on_attached = [](std::string_view) {},
           .on_detached = [] {},
           .on_applied = [this](std::uint64_t offset, auto) { applied = offset; },
           .may_ack = [] { return true; },
           .random = [] { return std::uint64_t{1}; },
           .on_trouble = [](const RedisTrouble&) {},
           .may_batch = [this] { return may_batch; }}};
};

TEST_CASE_METHOD(Tapped, "I3: a stream that goes on is counted from where it was asked for") {
  accept_psync();
  tap.set_lineage("id", 500);  // INFO's answer, on another connection, comes in between
  say("+CONTINUE id\r\n0123456789");
  REQUIRE(loop.until([&] { return applied != 0 && applied != 100; }));
  CHECK(applied == 110);
}

TEST_CASE_METHOD(Tapped, "a refused tap asks for the same position again, not for a full copy") {
  accept_psync();
  for (const char* refusal : {"-NOMASTERLINK no\r\n", "-LOADING no\r\n", "-NOPERM no\r\n"}) {
    say(refusal);
    accept_psync();
  }
}

// A tap that has seen writes in quick succession.
struct Batching : Tapped {
  explicit Batching(bool on_unix_socket) : Tapped(on_unix_socket) {
    accept_psync();
    tune(redis, 0);
    say("+CONTINUE id\r\n");
    tap.allow_batches(true);
    REQUIRE(loop.until([&] {
      if (!tap.batching()) {
        write(1);
        return false;
      }
      uv_run(&loop.loop, UV_RUN_NOWAIT);  // libuv changes what epoll watches only in a turn.
      return tap.batching();
    }));
  }
  void write(std::size_t bytes) {
    say(std::string(bytes, 'x'));
    written += bytes;
  }
  // Whether a socket would wake the loop. The loop does not turn, so no timer interferes.
  bool wakes(int within_ms) const {
    pollfd epoll{uv_backend_fd(&loop.loop), POLLIN, 0};
    return ::poll(&epoll, 1, within_ms) == 1;
  }

  std::uint64_t written = 100;
};

TEST_CASE("small writes that nobody waits for do not wake the tap") {
  const bool on_unix_socket = GENERATE(false, true);
  CAPTURE(on_unix_socket);
  Batching stage(on_unix_socket);
  Tap& tap = stage.tap;
  const auto has_all = [&] { return stage.applied == stage.written; };
  const auto next_write_wakes = [&] {
    CHECK_FALSE(tap.batching());
    stage.loop.turn();
    stage.write(1);
    CHECK(stage.wakes(60'000));
    REQUIRE(stage.loop.until(has_all));
  };
  for (int i = 0; i < 5; ++i) stage.write(100);
  CHECK_FALSE(stage.wakes(0));
  SECTION("they are read on demand") {
    for (int i = 0; i < 1'000'000 && !has_all(); ++i) tap.catch_up();
    CHECK_FALSE(tap.may_lag());
  }
  SECTION("they are read unasked, and silence ends the batches") {
    REQUIRE(stage.loop.until([&] { return has_all() && !tap.batching(); }));
  }
  SECTION("once somebody waits, each write wakes it again") {
    tap.allow_batches(false);
    stage.loop.turn();
    next_write_wakes();
  }
  SECTION("so it does while a reader pauses the batches") {
    stage.may_batch = false;
    tap.end_batch();
    next_write_wakes();
    next_write_wakes();
  }
  SECTION("I10: the end of Redis wakes it, and the last writes are counted") {
    ::close(std::exchange(stage.redis, -1));
    CHECK(stage.wakes(60'000));
    REQUIRE(stage.loop.until([&] { return !tap.attached(); }));
  }
  CHECK(stage.applied == stage.written);
}

TEST_CASE("over TCP, a large write wakes a tap that batches") {
  Batching stage(false);
  stage.write(20'000);
  CHECK(stage.wakes(60'000));
  REQUIRE(stage.loop.until([&] { return stage.applied == stage.written; }));
}

TEST_CASE("a tap that finds its UNIX socket full wakes for the writes that had no room") {
  Batching stage(true);
  const std::string_view shortest = "*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n";
  while (::send(stage.redis, shortest.data(), shortest.size(), 0) > 0)
    stage.written += shortest.size();
  stage.tap.catch_up();
  CHECK(stage.applied == stage.written);
  CHECK(stage.tap.may_lag());
  uv_run(&stage.loop.loop, UV_RUN_NOWAIT);
  stage.write(1);
  CHECK(stage.wakes(60'000));
  REQUIRE(stage.loop.until([&] { return stage.applied == stage.written; }));
  CHECK_FALSE(stage.tap.may_lag());
}

TEST_CASE("writes of a few kilobytes do not each wake a tap on a UNIX socket") {
  Batching stage(true);
  const std::string write = "*2\r\n$3\r\nDEL\r\n$4000\r\n" + std::string(4000, 'k') + "\r\n";
  for (const bool may_lag : {true, false}) {
    REQUIRE(::send(stage.redis, write.data(), write.size(), 0) == std::ssize(write));
    stage.tap.catch_up();
    CHECK(stage.tap.may_lag() == may_lag);
  }
}

}  // namespace azimuth::tap_test
