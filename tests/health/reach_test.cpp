// Tests that a member does not lead if others cannot reach it by TCP, and that a forced election is
// advised only as the last resort.
#include "health/leadership/choice.h"
#include "tests/catch.h"
#include "tests/health/leadership_world.h"

namespace azimuth::reach_test {

namespace {

using test::World;
using Names = std::vector<std::string>;
using Missed = std::map<std::string, Names>;  // whom each node cannot reach

void run_with(World& world, const Missed& missed, int duration_s) {
  for (int second = 0; second < duration_s; ++second) {
    for (const auto& [id, nodes] : missed) {
      if (const auto& machine = world.node(id).machine) {
        machine->on_reach(Instant{world.now()}, nodes, true);
      }
    }
    world.run(1000);
  }
}

std::string why_at(World& world, const std::string& id) {
  return world.machine(id).view().why.text();
}

}  // namespace

TEST_CASE("a switchover to a member that another cannot reach is refused while that is reported") {
  World world;
  three(world);
  run_with(world, {{"c3", {"b2"}}}, 1);
  const Outcome refused = world.switch_over("a1", "b2");
  REQUIRE_FALSE(refused.ok());
  CHECK_THAT(refused.error().message, Catch::StartsWith("c3 cannot reach b2 by TCP"));
  world.run(7000);
  CHECK(world.switch_over("a1", "b2").ok());
}

TEST_CASE("a node that reaches nobody counts against nobody else") {
  World world;
  three(world);
  run_with(world, {{"c3", {"a1", "b2"}}}, 1);
  CHECK(world.switch_over("a1", "b2").ok());
}

TEST_CASE("elections and cluster.prefer pass an unreached member over") {
  World world;
  three(world);
  for (const char* id : {"a1", "b2", "c3"}) {
    world.node(id).machine->set_preference(Instant{world.now()}, {{"b2"}, seconds(2)});
  }
  const Missed missed = {{"a1", {"b2"}}, {"c3", {"b2"}}};
  run_with(world, missed, 5);
  CHECK(world.leader() == "a1");
  CHECK_THAT(world.machine("a1").placing(), Catch::Contains("cannot reach b2 by TCP"));
  world.kill("a1");
  run_with(world, missed, 10);
  CHECK(world.leader() == "c3");
  CHECK_FALSE(world.saw("hand_over"));
}

TEST_CASE("an unreached primary hands over where a replica is in sync") {
  World world;
  three(world);
  REQUIRE(world.write("x"));
  run_with(world, {{"b2", {"a1"}}}, 20);
  CHECK(world.leader() != "a1");
  CHECK(world.count("primary_unreached") == 1);
  CHECK(world.node(world.leader()).redis.words == Names{"x"});
}

TEST_CASE("I3: an unreached primary that is ahead stands aside, and copied writes stay") {
  World world;
  three(world);
  REQUIRE(world.write("copied"));
  world.run(1000);
  world.unreached = {"a1"};
  REQUIRE(world.write("alone"));
  run_with(world, {{"b2", {"a1"}}, {"c3", {"a1"}}}, 20);
  REQUIRE(world.leader() == "b2");
  CHECK(world.node("b2").redis.words == Names{"copied"});
}

TEST_CASE("the primary stays where no member is reached by more") {
  World world;
  three(world);
  run_with(world, {{"a1", {"b2", "c3"}}, {"b2", {"a1", "c3"}}, {"c3", {"a1", "b2"}}}, 20);
  CHECK(world.leader() == "a1");
  CHECK_FALSE(world.saw("primary_unreached"));
}

TEST_CASE("force is not advised while a Redis is down or loads, nor for a wrong key") {
  World world;
  three(world);
  REQUIRE(world.write("x"));
  world.run(1000);
  for (const char* id : {"a1", "b2", "c3"}) world.kill_redis(id);
  world.run(5000);
  CHECK_THAT(why_at(world, "b2"), Catch::Contains("azimuth doctor") && !Catch::Contains("FORCE"));
  world.start_redis("c3");
  world.node("c3").redis.loading = world.node("c3").redis.copying = true;
  world.run(5000);
  for (const char* id : {"b2", "c3"}) {
    CHECK_THAT(why_at(world, id), Catch::StartsWith("waiting for the Redis of") &&
                                      Catch::EndsWith("the Redis of c3 has loaded its data") &&
                                      !Catch::Contains("FORCE"));
  }
  world.isolate("a1");
  world.run(5000);
  CHECK_THAT(why_at(world, "a1"), Catch::Contains("ELECT FORCE"));
  world.node("a1").machine->on_other_key(Instant{world.now()}, true);
  CHECK_THAT(why_at(world, "a1"), Catch::StartsWith("no majority of the voters") &&
                                      Catch::Contains("cluster.key_file") &&
                                      !Catch::Contains("FORCE") && !Catch::Contains("empty ones"));
}

}  // namespace azimuth::reach_test
