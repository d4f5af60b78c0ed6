// Tests election messages that are used after their sender has restarted. tests/restarts searches
// for more such cases.
#include <string>
#include <variant>

#include "tests/catch.h"
#include "tests/health/leadership_world.h"

namespace azimuth::outlived_answers_test {

using namespace azimuth::test;

namespace {

// Sets up a switchover that is stopped halfway. The coordinator a1 has chosen b2 as the winner, but
// its Elected message has not reached b2.
struct Decided {
  Decided() {
    REQUIRE(three(world).write("x"));
    REQUIRE(world.run_until_settled());
    world.filter = [this](const std::string&, const std::string&, const GroupMessage& message) {
      if (const auto* sent = std::get_if<Prepare>(&message)) prepare = *sent;
      if (const auto* sent = std::get_if<Promise>(&message)) promise = *sent;
      if (const auto* sent = std::get_if<Elected>(&message)) elected = *sent;
      return !std::holds_alternative<Elected>(message);
    };
    REQUIRE(world.switch_over("a1", "b2").ok());
    REQUIRE(world.run_until([&] { return elected.winner == "b2"; }));
  }

  // Restarts b2, and delivers a delayed duplicate of the election's Prepare message, which the new
  // process answers.
  void restart_winner() {
    world.kill("b2");
    world.start("b2");
    world.inject("b2", "a1", prepare);
    REQUIRE(world.run_until([&] { return promise.boot == world.node("b2").boot; }));
  }

  bool winner_takes_result() {
    world.filter = nullptr;
    world.inject("b2", "a1", elected);
    return world.machine("b2").state().accepted == elected.epoch;
  }

  World world;
  Prepare prepare;
  Promise promise;
  Elected elected;
};

}  // namespace

TEST_CASE_METHOD(Decided, "I5: a winner that has restarted since its promise does not lead") {
  world.start_redis("b2");
  SECTION("only its Redis has restarted") { world.run(1); }
  SECTION("its node has restarted too") { restart_winner(); }
  SECTION("the coordinator runs 0.4.0") {
    restart_winner();
    elected.boot = 0;
  }
  CHECK_FALSE(winner_takes_result());
  REQUIRE(world.run_until_settled());
  CHECK(world.node("b2").redis.words == Words{"x"});
}

TEST_CASE_METHOD(Decided, "a winner leads if the promise of its present process has won") {
  SECTION("the coordinator runs 0.4.0") { elected.boot = 0; }
  SECTION("the ballot was decided on its second answer") {
    restart_winner();
    elected.boot = promise.boot;
  }
  CHECK(winner_takes_result());
}

TEST_CASE("a leader whose data_dir is from before a change of voters learns of that change") {
  World world;
  three(world).run(500);
  const auto older = world.node("a1").disk;
  world.change_members("a1", Wish::Kind::kRemove, "b2", 1);
  REQUIRE(world.run_until([&] { return world.saw("member_removed"); }));
  world.kill("a1");
  world.node("a1").disk = older;
  world.start("a1");
  REQUIRE(world.run_until([&] { return !world.leader().empty(); }));
  CHECK(world.machine(world.leader()).view().electorate.voters == Words{"a1", "c3"});
}

TEST_CASE("a founder whose data_dir is from before the second voter adds that voter again") {
  World world;
  world.add("a1", true, 1);
  world.start("a1");
  REQUIRE(world.run_until_settled());
  const auto older = world.node("a1").disk;
  world.add("b2", true, 1);
  world.start("b2");
  const auto both_vote = [&] { return world.machine("a1").view().electorate.has("b2"); };
  REQUIRE(world.run_until(both_vote));
  world.run(1000);
  world.kill("a1");
  world.node("a1").disk = older;
  world.start("a1");
  REQUIRE(world.run_until(both_vote));
  CHECK(world.run_until_settled());
}

TEST_CASE("a member that has died since its copy does not make a restore durable") {
  World world;
  // The Redis of c3 takes a minute to obey each order, which keeps the restore from finishing
  // during the test.
  three(world).slow_orders["c3"] = 60'000;
  Leadership& loader = *world.node("b2").machine;
  const auto progress = [&] { return loader.restore_progress(Instant{world.now()}); };
  REQUIRE(loader.begin_restore(Instant{world.now()}).ok());
  REQUIRE(world.run_until([&] { return progress().stage == RestoreProgress::Stage::kFenced; }));
  world.node("b2").redis.replid = "backup";
  loader.commit_restore(Instant{world.now()}, "backup");
  REQUIRE(world.run_until([&] { return progress().durable; }));
  world.kill("a1");
  REQUIRE(world.run_until([&] { return !progress().durable; }));
  CHECK(progress().holders == Words{"b2"});
}

}  // namespace azimuth::outlived_answers_test
