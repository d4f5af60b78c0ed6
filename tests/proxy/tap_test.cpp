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

// A tap that knows the position ("id", 100). The test plays Redis.
struct Tapped {
  Tapped() {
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
  const int listener = listen_anywhere();
  int redis = -1;
  std::uint64_t applied = 0;
  Tap tap{&loop.loop,
          {.on_attached = [](std::string_view) {},
           .on_detached = [] {},
           .on_applied = [this](std::uint64_t offset, auto) { applied = offset; },
           .may_ack = [] { return true; },
           .random = [] { return std::uint64_t{1}; },
           .on_trouble = [](const RedisTrouble&) {}}};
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
  Batching() {
    accept_psync();
    tune(redis, 0);
    say("+CONTINUE id\r\n");
    tap.allow_batches(true);
    REQUIRE(loop.until([&] {
      if (!tap.batching()) write(1);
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

TEST_CASE_METHOD(Batching, "small writes that nobody waits for do not wake the tap") {
  for (int i = 0; i < 5; ++i) write(100);
  CHECK_FALSE(wakes(0));
  SECTION("they are read on demand") {
    for (int i = 0; i < 1'000'000 && applied != written; ++i) tap.catch_up();
  }
  SECTION("they are read unasked, and silence ends the batches") {
    REQUIRE(loop.until([&] { return applied == written && !tap.batching(); }));
  }
  SECTION("once somebody waits, each write wakes it again") {
    tap.allow_batches(false);
    loop.turn();
    CHECK_FALSE(tap.batching());
    write(1);
    CHECK(wakes(60'000));
    REQUIRE(loop.until([&] { return applied == written; }));
  }
  SECTION("a large write wakes it") {
    write(20'000);
    CHECK(wakes(60'000));
    REQUIRE(loop.until([&] { return applied == written; }));
  }
  SECTION("I10: the end of Redis wakes it, and the last writes are counted") {
    ::close(std::exchange(redis, -1));
    CHECK(wakes(60'000));
    REQUIRE(loop.until([&] { return !tap.attached(); }));
  }
  CHECK(applied == written);
}

}  // namespace azimuth::tap_test
