#include "health/gossip/clock_sight.h"

#include "tests/catch.h"

namespace azimuth::clock_sight_test {

TEST_CASE("a clock is known by the quickest answer of late") {
  ClockSight sight;
  CHECK_FALSE(sight.ahead());
  const auto answer = [&](std::int64_t asked, std::int64_t took, std::int64_t there) {
    const std::int64_t now = asked + took;
    sight.on_answer({asked}, {now}, {there}, {1'000'000 + now});
    return std::pair(sight.ahead()->by.ms, sight.ahead()->give_or_take.ms);
  };
  CHECK(answer(0, 80, 1'000'000 + 10 + 500) == std::pair<std::int64_t, std::int64_t>(470, 40));
  CHECK(answer(1000, 10, 1'001'000 + 5 + 500) == std::pair<std::int64_t, std::int64_t>(500, 5));
  CHECK(answer(2000, 100, 1'002'000 + 99 + 500) == std::pair<std::int64_t, std::int64_t>(500, 5));
  // A much later sample wins although it is less precise, because the clock may have been set.
  CHECK(answer(20'000, 100, 1'020'000 + 50) == std::pair<std::int64_t, std::int64_t>(0, 50));
}

TEST_CASE("a clock is hasty beyond doubt, and until it agrees again") {
  bool hasty = false;
  const auto ahead = [&](std::int64_t ms, std::int64_t give_or_take) {
    return hasty = is_hasty(ClockSight::Ahead{{-ms}, {give_or_take}}, hasty);
  };
  CHECK_FALSE(ahead(100, 0));
  CHECK_FALSE(ahead(150, 60));
  // A clock that is behind the primary's is harmless. The replica's keys still expire on time,
  // because the primary replicates their deletion.
  CHECK_FALSE(ahead(-5000, 0));
  CHECK(ahead(150, 40));
  CHECK(ahead(60, 5));
  CHECK_FALSE(ahead(55, 5));
  CHECK(ahead(1000, 0));
  CHECK_FALSE(is_hasty(std::nullopt, hasty));
}

}  // namespace azimuth::clock_sight_test
