#include "health/replication/safe_offset.h"

#include "tests/catch.h"

namespace azimuth::safe_offset_test {

namespace {

constexpr std::uint64_t kEpoch = 3;

}  // namespace

TEST_CASE("I3: an offset is safe when as many copies reach it as the view asks for") {
  SafeOffset safe;
  safe.set_rules(kEpoch, 3, {"a", "b", "c", "d", "e"});  // of five voters, `a` leads
  safe.on_written(900);
  safe.on_applied("b", {kEpoch, 500});
  CHECK(safe.get() == Position{});
  safe.on_applied("c", {kEpoch, 300});
  CHECK(safe.get() == Position{kEpoch, 300});
  safe.on_applied("d", {kEpoch, 400});
  CHECK(safe.get() == Position{kEpoch, 400});
  safe.on_applied("d", {kEpoch, 100});  // an old report that comes late
  CHECK(safe.get() == Position{kEpoch, 400});
}

TEST_CASE("I3: only copies that count are heard, and only of this epoch") {
  SafeOffset safe;
  safe.set_rules(kEpoch, 2, {"a", "b"});
  safe.on_applied("reader", {kEpoch, 500});
  safe.on_applied("b", {kEpoch - 1, 500});
  CHECK(safe.get().offset == 0);
  // An offset that a member reported before it became a voter is ignored.
  safe.set_rules(kEpoch, 2, {"a", "b", "reader"});
  CHECK(safe.get().offset == 0);
  safe.on_applied("reader", {kEpoch, 600});
  CHECK(safe.get().offset == 600);
}

TEST_CASE(
    "I3: what was safe stays so while the voters change, and what comes goes by the new rule") {
  SafeOffset safe;
  safe.set_rules(kEpoch, 2, {"a", "b", "c"});
  safe.on_applied("b", {kEpoch, 500});
  safe.set_rules(kEpoch, 3, {"a", "c", "d"});
  CHECK(safe.get().offset == 500);
  safe.on_applied("c", {kEpoch, 700});
  CHECK(safe.get().offset == 500);
  safe.on_applied("d", {kEpoch, 600});
  CHECK(safe.get().offset == 600);
  safe.set_rules(kEpoch + 1, 2, {"a", "c"});
  CHECK(safe.get() == Position{});
}

TEST_CASE("I3: the beginning of a history is safe only when enough voters hold it") {
  SafeOffset safe;
  safe.set_rules(kEpoch, 3, {"a", "b", "c", "d", "e"});
  safe.on_written(0);
  safe.on_applied("b", {kEpoch, 0});
  CHECK(safe.get() == Position{});
  safe.on_applied("c", {kEpoch, 0});
  CHECK(safe.get() == Position{kEpoch, 0});
}

TEST_CASE("A primary that needs no other copy goes by its own") {
  SafeOffset safe;
  safe.set_rules(kEpoch, 1, {"a"});
  safe.on_written(40);
  CHECK(safe.get() == Position{kEpoch, 40});
  safe.on_written(30);
  CHECK(safe.get().offset == 40);
}

}  // namespace azimuth::safe_offset_test
