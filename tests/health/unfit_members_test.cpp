// Tests voters that should not lead, because their Redis has replica-priority 0 or has failed to
// apply a write (I15).
#include <string>

#include "tests/catch.h"
#include "tests/health/leadership_world.h"

namespace azimuth::unfit_members_test {

using namespace azimuth::test;

namespace {

// a1 leads. b2 would normally succeed it, because the lower name wins a tie.
struct Three {
  Three() {
    three(world);
    REQUIRE(world.leader() == "a1");
    write("first");
  }

  void write(const std::string& word) {
    REQUIRE(world.write(word));
    world.run(300);
  }
  std::string successor_of_a1() {
    world.kill("a1");
    REQUIRE(world.run_until([&] { return !world.leader().empty(); }));
    return world.leader();
  }

  World world;
};

}  // namespace

TEST_CASE_METHOD(Three, "a member with priority 0 votes, and another is elected") {
  world.node("b2").redis.priority_zero = true;
  write("second");
  CHECK(successor_of_a1() == "c3");
}

TEST_CASE_METHOD(Three, "a member with priority 0 leads if it alone has a write, and hands over") {
  world.node("b2").redis.priority_zero = true;
  world.cut("a1", "c3");
  write("second");
  CHECK(successor_of_a1() == "b2");
  REQUIRE(world.run_until([&] { return world.leader() == "c3"; }, 2000));
  CHECK(world.node("c3").redis.words == Words{"first", "second"});
}

TEST_CASE_METHOD(Three, "a switchover passes over priority 0, unless the primary has it too") {
  world.node("b2").redis.priority_zero = world.node("c3").redis.priority_zero = true;
  write("second");
  for (const std::string to : {"", "b2"}) {
    const Outcome refused = world.switch_over("a1", to);
    REQUIRE_FALSE(refused.ok());
    CHECK_THAT(refused.error().message, Catch::Contains("replica-priority 0"));
  }
  world.node("a1").redis.priority_zero = true;
  world.run(20'000);
  CHECK(world.epoch() == 1);
  REQUIRE(world.switch_over("a1", "b2").ok());
  CHECK(world.run_until([&] { return world.leader() == "b2"; }));
}

TEST_CASE_METHOD(Three, "a primary that must go hands over to priority 0 if there is no other") {
  world.node("b2").redis.priority_zero = world.node("c3").redis.priority_zero = true;
  write("second");
  world.change_members("a1", Wish::Kind::kRemove, "a1", 7);
  CHECK(world.run_until([&] { return world.leader() == "b2"; }));
}

TEST_CASE_METHOD(Three, "I15: a member that failed a write loses to one that has it") {
  world.node("b2").redis.diverged = true;
  world.run(300);
  CHECK_FALSE(world.switch_over("a1", "b2").ok());
  CHECK(successor_of_a1() == "c3");
}

TEST_CASE_METHOD(Three, "I15: it wins where the other lacks what it once acknowledged") {
  world.cut("a1", "c3");
  write("second");
  world.node("b2").redis.diverged = true;
  world.run(100);
  CHECK(successor_of_a1() == "b2");
}

TEST_CASE_METHOD(Three, "I15: if all have failed a write, the fullest is elected") {
  world.node("b2").redis.diverged = world.node("c3").redis.diverged = true;
  world.run(100);
  world.cut("a1", "b2");
  write("second");
  CHECK(successor_of_a1() == "c3");
}

}  // namespace azimuth::unfit_members_test
