// Tests which bursts of a client's requests are large enough for a bulk connection. That is a
// separate connection to Redis, on which they do not delay other clients' small commands.
#include "proxy/data/connections/load.h"

#include "tests/catch.h"

namespace azimuth::load_test {

constexpr uint16_t kSet = 1, kIncr = 2;

TEST_CASE("a burst is bulk if much of it has arrived") {
  CHECK_FALSE(Load().begins_bulk({0, 0, kSet, 1'000}));
  CHECK(Load().begins_bulk({0, 0, kSet, 40'000}));
}

TEST_CASE("a command that began a large burst begins bulk, until a small one follows it") {
  Load load;
  CHECK_FALSE(load.begins_bulk({0, 0, kSet, 1'000}));
  CHECK_FALSE(load.begins_bulk({100, 1'000'000, kIncr, 20}));
  CHECK(load.begins_bulk({101, 1'000'030, kSet, 20}));
  // A request that had to wait is dispatched a second time. begins_bulk() must then return the same
  // result.
  CHECK(load.begins_bulk({101, 1'000'030, kSet, 20}));
  CHECK_FALSE(load.begins_bulk({102, 1'000'060, kSet, 20}));
}

TEST_CASE("a burst that outgrows its connection goes on as bulk") {
  Load load;
  CHECK_FALSE(load.begins_bulk({0, 0, kIncr, 20}));
  CHECK_FALSE(load.outgrows({1, 20, kSet, 10'000}, 1));
  CHECK(load.outgrows({21, 200'020, kSet, 10'000}, 21));
  load.move_with(kSet);
  CHECK(load.begins_bulk({21, 200'020, kSet, 10'000}));
}

TEST_CASE("a client that is never idle and has little in flight stays, also when totals wrap") {
  Load load;
  Load::Now now{UINT32_MAX - 5'000, UINT32_MAX - 500'000, kSet, 100};
  CHECK_FALSE(load.begins_bulk(now));
  for (int i = 0; i < 1'000; ++i) {
    now.commands += 10;
    now.bytes += 1'000;
    REQUIRE_FALSE(load.outgrows(now, 50));
  }
}

}  // namespace azimuth::load_test
