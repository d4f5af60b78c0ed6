// A tap beside a Redis that answers when the test says so.
#include "proxy/group/redis/tap.h"

#include <sys/socket.h>
#include <unistd.h>

#include <string>

#include "tests/catch.h"
#include "tests/proxy/link_stage.h"

namespace azimuth::tap_test {

using namespace azimuth::stage;

TEST_CASE("I3: a stream that goes on is counted from where it was asked for") {
  Loop loop;
  const int listener = listen_anywhere();
  std::uint64_t applied = 0;
  Tap::Hooks hooks;
  hooks.on_attached = [](std::string_view) {};
  hooks.on_detached = [] {};
  hooks.on_applied = [&](std::uint64_t offset) { applied = offset; };
  hooks.may_ack = [] { return true; };
  hooks.random = [] { return std::uint64_t{1}; };
  hooks.on_trouble = [](std::string_view) {};
  Tap tap(&loop.loop, std::move(hooks));
  tap.set_target(bound_address(listener), {}, {});
  tap.set_lineage("id", 100);
  tap.set_wanted(true);

  int redis = -1;
  REQUIRE(loop.until(
      [&] { return (redis = ::accept4(listener, nullptr, nullptr, SOCK_NONBLOCK)) >= 0; }));
  const auto say = [&](std::string_view text) {
    REQUIRE(::send(redis, text.data(), text.size(), MSG_NOSIGNAL) ==
            static_cast<ssize_t>(text.size()));
  };
  std::string heard;
  const auto hears = [&](std::string_view text) {
    return loop.until([&] {
      char bytes[4096];
      const ssize_t n = ::recv(redis, bytes, sizeof(bytes), 0);
      if (n > 0) heard.append(bytes, static_cast<std::size_t>(n));
      return heard.find(text) != std::string::npos;
    });
  };
  REQUIRE(hears("replconF"));
  say("+OK\r\n+OK\r\n");
  REQUIRE(hears("psynC\r\n$2\r\nid\r\n$3\r\n101\r\n"));
  tap.set_lineage("id", 500);  // INFO's answer, on another connection, comes in between
  say("+CONTINUE id\r\n0123456789");
  REQUIRE(loop.until([&] { return applied != 0 && applied != 100; }));
  CHECK(applied == 110);

  tap.close();
  ::close(redis);
  ::close(listener);
}

}  // namespace azimuth::tap_test
