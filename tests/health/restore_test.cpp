// A replica that loads a backup, and is elected with it.
#include <string>
#include <variant>

#include "tests/catch.h"
#include "tests/health/leadership_world.h"

namespace azimuth::restore_test {

using namespace azimuth::test;
using Stage = RestoreProgress::Stage;

namespace {

struct Restoring {
  Restoring() {
    three(world);
    REQUIRE(world.write("old"));
    REQUIRE(world.run_until_settled());
    primary = world.leader();
    loader = primary == "a1" ? "b2" : "a1";
    REQUIRE(machine().begin_restore(now()).ok());
    REQUIRE(reaches(Stage::kFenced));
  }

  Leadership& machine() { return *world.node(loader).machine; }
  Instant now() const { return Instant{world.now()}; }
  bool reaches(Stage stage) {
    return world.run_until([&] { return machine().restore_progress(now()).stage == stage; },
                           30'000);
  }
  void load_and_commit() {
    FakeRedis& redis = world.node(loader).redis;
    redis.replid = "backup";
    redis.replid2.clear();
    redis.second_offset = -1;
    redis.words = {"new"};
    world.run(100);
    machine().commit_restore(now(), "backup");
  }
  void check_all_hold(const Words& words) {
    machine().end_restore(now());
    REQUIRE(world.run_until_settled());
    for (const std::string id : {"a1", "b2", "c3"}) CHECK(world.node(id).redis.words == words);
  }

  World world;
  std::string primary, loader;
};

}  // namespace

TEST_CASE_METHOD(Restoring, "a restore begins a history that has no fork with the old one") {
  CHECK_FALSE(machine().begin_restore(now()).ok());
  CHECK_FALSE(world.node(primary).machine->begin_restore(now()).ok());
  world.forgive();
  load_and_commit();
  REQUIRE(reaches(Stage::kDone));
  CHECK(world.leader() == loader);
  CHECK(world.machine(primary).state().forks.size() == 1);
  check_all_hold({"new"});
}

TEST_CASE_METHOD(Restoring, "I5: a restore does not elect a Redis that has restarted at the last") {
  bool restarted = false;
  world.filter = [&](const std::string&, const std::string&, const GroupMessage& message) {
    restarted = restarted || std::holds_alternative<Wish>(message);
    return true;
  };
  load_and_commit();
  REQUIRE(world.run_until([&] { return restarted; }));
  world.kill_redis(loader);
  world.start_redis(loader);
  REQUIRE(world.run_until([&] { return world.saw("ballot_failed"); }));
  CHECK(reaches(Stage::kFailed));
  check_all_hold({"old"});
}

TEST_CASE_METHOD(Restoring, "a Redis that is about to be overwritten wins no election") {
  world.kill(primary);
  REQUIRE(world.run_until([&] { return !world.leader().empty() && world.leader() != primary; }));
  CHECK(world.leader() != loader);
}

TEST_CASE_METHOD(Restoring, "a primary that knows no restores keeps its data, and is named") {
  world.filter = [](const std::string&, const std::string&, const GroupMessage& message) {
    return !std::holds_alternative<Wish>(message);
  };
  load_and_commit();
  REQUIRE(reaches(Stage::kFailed));
  CHECK(machine().restore_progress(now()).why ==
        primary + " does not answer; it may run an older azimuth");
  check_all_hold({"old"});
}

}  // namespace azimuth::restore_test
