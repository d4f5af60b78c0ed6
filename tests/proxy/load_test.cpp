// Tests which clients are heavy, and so use a bulk connection. That is a separate connection to
// Redis, on which they do not delay other clients' small commands.
#include "proxy/data/connections/load.h"

#include "tests/catch.h"

namespace azimuth::load_test {

constexpr bool kAsRead = false, kAsWrite = true;

struct WeighedClient {
  // Sends `commands` of `size` bytes each, behind `inflight` others. Returns whether it is heavy.
  bool send(bool writes, uint32_t commands, uint32_t size, uint32_t inflight = 0) {
    const Load::Now now{sent, bytes, size_t{commands} * size, inflight, writes};
    load.on_request(now);
    const bool heavy = load.heavy();
    load.on_request(now);  // as after a wait
    REQUIRE(load.heavy() == heavy);
    sent += commands;
    bytes += commands * size;
    return heavy;
  }

  Load load;
  uint32_t sent = UINT32_MAX - 50, bytes = UINT32_MAX - 50'000;  // the totals soon wrap
};

TEST_CASE("a burst is heavy if much of it has arrived") {
  WeighedClient client;
  CHECK(client.send(kAsWrite, 40, 1'000));
  CHECK_FALSE(client.send(kAsWrite, 1, 1'000));
}

TEST_CASE("ordinary pipelines are never heavy, even if their client is never idle") {
  const uint32_t inflight = GENERATE(0U, 48U);
  WeighedClient client;
  client.send(kAsWrite, 1, 20);
  for (int i = 0; i < 100; ++i) REQUIRE_FALSE(client.send(kAsWrite, 16, 1'100, inflight));
}

TEST_CASE("many replies make a client's next reads heavy, but not its writes") {
  WeighedClient client;
  CHECK_FALSE(client.send(kAsRead, 100, 20));
  client.bytes += 1'000'000;
  CHECK_FALSE(client.send(kAsWrite, 1, 20));
  for (int i = 0; i < Load::kRememberedBursts; ++i) CHECK(client.send(kAsRead, 1, 20));
  CHECK_FALSE(client.send(kAsRead, 1, 20));
}

TEST_CASE("one large reply makes a client heavy at once") {
  WeighedClient client;
  client.send(kAsRead, 3, 20);
  client.load.on_reply(kStreamThresholdBytes, kAsRead);
  CHECK_FALSE(client.send(kAsRead, 1, 20, 2));
  client.load.on_reply(kStreamThresholdBytes + 1, kAsRead);
  CHECK(client.send(kAsRead, 1, 20, 2));
  CHECK(client.send(kAsRead, 1, 20));
}

TEST_CASE("a burst that grows becomes heavy, and goes on so after it has drained") {
  WeighedClient client;
  CHECK_FALSE(client.send(kAsRead, 1, 20));
  CHECK_FALSE(client.send(kAsWrite, 10, 10'000, 1));
  CHECK(client.send(kAsWrite, 10, 10'000, 11));
  CHECK(client.send(kAsWrite, 1, 10'000));
}

}  // namespace azimuth::load_test
