// Tests that a node which calls Leadership::ask() gets the answer, with the true reason if the
// request fails.
#include <string>

#include "tests/catch.h"
#include "tests/health/leadership_world.h"

namespace azimuth::ask_test {

using namespace azimuth::test;

namespace {

struct Asking {
  Asking() {
    three(world);
    REQUIRE(world.leader() == "a1");
    world.run(500);
  }

  const std::vector<WishResult>& ask(const std::string& at, const Wish& wish) {
    world.node(at).machine->ask(Instant{world.now()}, wish);
    world.run(300);
    return world.node(at).results;
  }

  World world;
};

}  // namespace

TEST_CASE_METHOD(Asking, "the reason for an abandoned switchover reaches the node that asked") {
  const std::string at = GENERATE("a1", "b2");
  world.handed_over_drains = false;
  const Wish wish{Wish::Kind::kSwitchOver, 77, "c3"};
  ask(at, wish);
  const std::vector<WishResult>& results = ask(at, wish);
  world.run(5000);
  const WishResult taken{77, true, "", WishStanding::kTaken};
  const WishResult abandoned{77, false, "to c3: writes in flight did not end in time",
                             WishStanding::kRefused};
  CHECK(results == std::vector{taken, taken, abandoned});
}

TEST_CASE_METHOD(Asking, "a refusal comes under the id of the wish") {
  ask("b2", {Wish::Kind::kSwitchOver, 5, "x9"});
  const std::vector<WishResult>& results = ask("b2", {Wish::Kind::kForce, 6, "b2"});
  const std::vector<WishResult> expected{
      {5, false, "x9 is not known"},
      {6, false, "a1 is the primary of epoch 1; AZIMUTH SWITCHOVER moves it"}};
  CHECK(results == expected);
}

TEST_CASE_METHOD(Asking, "force names the pledge of an interrupted leave, and no time to wait") {
  for (const char* id : {"b2", "c3"}) world.node(id).machine->set_pledge(world.epoch());
  world.kill("a1");
  world.run(5000);
  const WishResult result = ask("b2", {Wish::Kind::kForce, 5, "b2"}).at(0);
  CHECK_FALSE(result.accepted);
  CHECK_THAT(result.text,
             Catch::StartsWith("`azimuth leave` has begun: nobody is elected until a1"));
}

}  // namespace azimuth::ask_test
