// Tests elections that depend on what a node has saved about the other members, such as which
// voters lag. Also tests nodes whose lease durations differ.
#include <utility>

#include "leadership_world.h"
#include "tests/catch.h"

namespace azimuth::memory_test {

using azimuth::test::three;
using azimuth::test::Words;
using azimuth::test::World;

namespace {

void write_everywhere(World& world, const std::string& word) {
  REQUIRE(world.write(word));
  REQUIRE(world.run_until_settled());
}

void restart_redis(World& world, const std::string& id, const Words& words = {}) {
  world.kill_redis(id);
  world.run(20);
  world.start_redis(id, words);
}

}  // namespace

TEST_CASE("a voter that left long ago is not waited for, and is once it has counted again") {
  World world;
  three(world);
  world.leave("c3");
  world.run(2000);
  write_everywhere(world, "x");
  SECTION("it stays away") {
    world.kill("a1");
    restart_redis(world, "a1", {"old"});
    world.start("a1");
    REQUIRE(world.run_until([&] { return world.leader() == "b2"; }));
  }
  SECTION("it comes back, and holds what the other lacks") {
    world.start("c3");
    REQUIRE(world.run_until_settled());
    world.cut("a1", "b2");
    REQUIRE(world.write("y"));
    world.run(100);
    world.kill("c3");
    restart_redis(world, "a1");
    world.heal();
    world.run(5000);
    CHECK(world.leader().empty());
    CHECK_THAT(world.machine("b2").view().why.text(), Catch::Contains("waiting for c3"));
  }
}

TEST_CASE("a member that is still copying does not hold up the failover") {
  World world;
  three(world);
  write_everywhere(world, "x");
  world.slow_orders["c3"] = 60'000;
  restart_redis(world, "c3");
  world.run(2000);
  REQUIRE(world.write("y"));
  world.run(100);
  world.kill("a1");
  REQUIRE(world.run_until([&] { return world.leader() == "b2"; }));
}

TEST_CASE("I2: the lease is as short as the grants, whatever the leader's own setting") {
  World world;
  const auto [leaders, others] = GENERATE(std::pair(4000, 300), std::pair(300, 4000));
  for (const char* id : {"a1", "b2", "c3"})
    world.add(id).settings.lease = milliseconds(id[0] == 'a' ? leaders : others);
  for (const char* id : {"a1", "b2", "c3"}) world.start(id);
  REQUIRE(world.run_until_settled());
  world.run(5000);
  REQUIRE(world.leader() == "a1");
  CHECK_FALSE(world.saw("lease_lost"));
  world.isolate("a1");
  CHECK(world.run_until([&] { return world.leader() > "a1"; }, 20'000));
}

TEST_CASE("I2: voters that restart with a shorter lease keep the grants that they gave before") {
  World world;
  for (const char* id : {"a1", "b2", "c3"}) world.add(id).settings.lease = seconds(4);
  for (const char* id : {"a1", "b2", "c3"}) world.start(id);
  REQUIRE(world.run_until_settled());
  world.isolate("a1");
  for (const char* id : {"b2", "c3"}) {
    world.kill(id);
    world.node(id).settings.lease = milliseconds(300);
    world.start(id);
  }
  CHECK(world.run_until([&] { return world.leader() > "a1"; }));
}

TEST_CASE("I5: a founder that is put back to when it was alone follows the others") {
  World world;
  world.add("a1", true, 1);
  world.start("a1");
  REQUIRE(world.run_until_settled());
  write_everywhere(world, "early");
  const std::optional<GroupState> copy = world.node("a1").disk;
  for (const char* id : {"b2", "c3"}) {
    world.add(id, true, 0);
    world.start(id);
  }
  REQUIRE(
      world.run_until([&] { return world.machine("c3").view().electorate.voters.size() == 3; }));
  write_everywhere(world, "late");
  world.run(1000);
  // Stop all nodes before the founder, a1, restarts from its old disk. That disk names a1 as the
  // only voter, so a1 can elect itself any number of times. If the others kept running, two nodes
  // would hold a lease at once.
  for (const char* id : {"a1", "b2", "c3"}) world.kill(id);
  world.forgive();
  world.node("a1").disk = copy;
  world.start("a1");
  for (int restarts = GENERATE(1, 2, 12); restarts > 0; --restarts) {
    restart_redis(world, "a1", {"early"});
    REQUIRE(world.run_until([&] { return world.leader() == "a1"; }));
  }
  world.start("b2");
  world.run(5000);
  CHECK(world.node("b2").redis.words == Words{"early", "late"});
  CHECK_THAT(world.machine("b2").view().why.text(), Catch::Contains("put back in time"));

  world.checks_leases = false;
  world.start("c3");
  REQUIRE(world.run_until([&] { return world.node("a1").redis.words.size() == 2; }, 30'000));
  REQUIRE(world.run_until_settled());
  for (const char* id : {"a1", "b2", "c3"})
    CHECK(world.node(id).redis.words == Words{"early", "late"});
}

TEST_CASE("a crash between the saves of the two files leaves no contradiction") {
  World world;
  three(world);
  world.run(1000);
  world.kill("c3");
  REQUIRE(world.switch_over("a1", "b2").ok());
  world.run(2000);
  REQUIRE(world.leader() == "b2");
  world.node("c3").disk->members.committed = world.node("b2").disk->members.committed;
  world.start("c3");
  CHECK(world.run_until_settled());
}

TEST_CASE("what a node remembers of the others is read whole or not at all") {
  const MembersState members{
      {"b2", "d4"}, {"w3"}, {{"b2", {5, 310}}}, {{1, 4, 77}}, 4000, {5, 1}, 3, true,
      {5, 3},       {5, 4}};
  const std::string text = encode(members);
  CHECK_THAT(text, Catch::Contains("\nlease_ms 3999\n"));  // so that 0.5.0 rewrites the file
  CHECK(decode_members(text) == members);
  for (std::size_t size = 0; size < text.size(); ++size)
    CHECK(decode_members(text.substr(0, size)) == MembersState{});
}

}  // namespace azimuth::memory_test
