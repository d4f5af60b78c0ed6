// I5: what a Redis holds is overwritten only by the history that it belongs to, or by an operator's
// word.

#include "leadership_world.h"
#include "tests/catch.h"

namespace azimuth::foreign_data_test {

using azimuth::test::three;
using azimuth::test::Words;
using azimuth::test::World;

namespace {

// a1 is empty, the others hold data of their own: nobody is elected.
void start_with_two_histories(World& world) {
  for (const char* id : {"a1", "b2", "c3"}) world.add(id);
  world.start_redis("b2", {"x"});
  world.start_redis("c3", {"z"});
  for (const char* id : {"a1", "b2", "c3"}) world.start(id);
  world.run(2000);
}

}  // namespace

TEST_CASE("I5: a first ballot that came to nothing gives nobody's data away") {
  World world;
  start_with_two_histories(world);
  REQUIRE(world.leader().empty());
  // Another one takes the place of c3, which comes back later.
  world.kill("c3");
  world.add("d4");
  world.start("d4");
  REQUIRE(world.run_until([&] { return world.leader() == "b2"; }));
  world.start("c3");
  world.run(5000);
  CHECK(world.node("c3").redis.words == Words{"z"});
  CHECK(world.saw("stays_out"));
}

TEST_CASE("I5: a word about the first election that was not carried out is not carried out later") {
  World world;
  start_with_two_histories(world);
  world.kill_redis("c3");
  world.run(100);
  REQUIRE(world.force("a1", "b2").ok());
  world.run(10'000);
  REQUIRE(world.leader().empty());
  // The operator goes the other way: all but one are emptied.
  world.kill_redis("b2");
  world.run(10);
  world.start_redis("b2");
  world.start_redis("c3", {"z"});
  REQUIRE(world.run_until_settled());
  CHECK(world.leader() == "c3");
  CHECK(world.node("c3").redis.words == Words{"z"});
}

TEST_CASE("I2 I5: the last leader of a group that was founded anew has no say in the new one") {
  World world;
  three(world);
  for (const char* to : {"b2", "c3"}) {
    REQUIRE(world.run_until([&] { return world.switch_over(world.leader(), to).ok(); }));
    REQUIRE(world.run_until([&] { return world.leader() == to && world.settled(); }));
  }
  REQUIRE(world.write("old"));
  for (const char* id : {"a1", "b2", "c3"}) world.kill(id);
  for (const char* id : {"a1", "b2"}) {
    world.node(id).disk.reset();
    world.kill_redis(id);
    world.start_redis(id);
  }
  world.forgive();
  world.run(1000);
  world.add("d4");
  for (const char* id : {"a1", "b2", "d4"}) world.start(id);
  REQUIRE(world.run_until([&] { return !world.leader().empty() && world.write("new"); }));
  const std::string leader = world.leader();
  world.run(500);
  world.start("c3");
  world.run(5000);
  CHECK(world.leader() == leader);
  CHECK(world.node("a1").redis.words == Words{"new"});
  CHECK(world.node("c3").redis.words == Words{"old"});
  CHECK(world.saw("other_group"));
  CHECK_THAT(world.machine("c3").view().why.text(),
             Catch::Contains("of another cluster named test"));
  // Its disk is emptied, and its Redis.
  world.kill("c3");
  world.node("c3").disk.reset();
  world.start_redis("c3");
  world.start("c3");
  CHECK(world.run_until([&] { return world.node("c3").redis.words == Words{"new"}; }));
}

}  // namespace azimuth::foreign_data_test
