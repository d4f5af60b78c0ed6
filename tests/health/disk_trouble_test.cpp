// Tests a primary whose Redis refuses writes because it cannot write to its disk.
#include <string>

#include "tests/catch.h"
#include "tests/health/leadership_world.h"

namespace azimuth::disk_trouble_test {

using namespace azimuth::test;

namespace {

const std::string kFull = "its disk is full";

}  // namespace

TEST_CASE("a primary whose disk fails hands over to the member whose disk works") {
  for (const std::string well : {"a1", "b2", "c3"}) {
    World world;
    three(world);
    REQUIRE(world.write("w"));
    const std::string led = world.leader();
    if (led == well) continue;
    for (const std::string id : {"a1", "b2", "c3"}) {
      if (id != well) world.node(id).redis.disk_trouble = kFull;
    }
    REQUIRE(world.run_until([&] { return world.leader() == well; }, 2000));
    CHECK(world.saw("disk_trouble"));
    CHECK(world.count("hand_over_failed") == 0);
    const std::uint64_t epoch = world.epoch();
    world.run(100'000);
    CHECK(world.epoch() == epoch);
  }
}

TEST_CASE("where all disks fail the primary stays who it is, until one works again") {
  World world;
  three(world);
  const std::string led = world.leader();
  const std::uint64_t epoch = world.epoch();
  for (const std::string id : {"a1", "b2", "c3"}) world.node(id).redis.disk_trouble = kFull;
  for (int minutes = 0; minutes < 5; ++minutes) {
    world.run(50'000);
    CHECK(world.leader() == led);
  }
  // One election may happen before the primary learns that the other members' disks fail too.
  CHECK(world.epoch() <= epoch + 1);
  const std::string next = led == "b2" ? "c3" : "b2";
  world.node(next).redis.disk_trouble.clear();
  CHECK(world.run_until([&] { return world.leader() == next; }, 70'000));
}

TEST_CASE("a primary with two causes to move has one back-off for both") {
  World world;
  three(world);
  world.handed_over_drains = false;
  world.node("a1").redis.disk_trouble = kFull;
  world.node("a1").redis.priority_zero = true;
  world.run(70'000);
  // Four hand-overs are attempted within the 70 s: one at once, and the others after pauses of 5,
  // 10 and 20 s.
  CHECK(world.count("hand_over") == 4);
}

}  // namespace azimuth::disk_trouble_test
