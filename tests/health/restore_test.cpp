// Tests restores, in which a replica loads a backup and is then elected as the primary with that
// data.
#include <string>
#include <variant>

#include "tests/catch.h"
#include "tests/health/leadership_world.h"

namespace azimuth::restore_test {

using namespace azimuth::test;
using Stage = RestoreProgress::Stage;

namespace {

struct Restoring {
  // The replica that loads the backup has the lowest id on purpose, and the primary has the
  // highest. The lowest id wins a tied election, so a tie cannot hide a bug that lets that replica
  // win.
  explicit Restoring(bool witness = false) {
    for (const std::string id : {"a1", "b2", "c3"}) {
      world.add(id, !witness || id != "b2", witness ? 2 : 3).settings.force_after = seconds(5);
      world.start(id);
    }
    REQUIRE(world.run_until_settled());
    REQUIRE(world.run_until([&] { return world.machine("a1").state().electorate.has("b2"); }));
    REQUIRE(world.run_until_settled());
    world.run(500);
    if (world.leader() != primary) REQUIRE(world.switch_over(world.leader(), primary).ok());
    REQUIRE(world.run_until([&] { return world.leader() == primary; }));
    REQUIRE(world.write("old"));
    REQUIRE(world.run_until([&] { return world.is_acknowledged("old"); }));
    REQUIRE(world.run_until_settled());
    REQUIRE(machine().begin_restore(now()).ok());
    REQUIRE(reaches(Stage::kFenced));
  }

  Leadership& machine() { return *world.node(loader).machine; }
  Instant now() const { return Instant{world.now()}; }
  bool reaches(Stage stage) {
    return world.run_until([&] { return machine().restore_progress(now()).stage == stage; },
                           30'000);
  }
  void load() {
    test::FakeRedis& redis = world.node(loader).redis;
    redis.replid = "backup";
    redis.replid2.clear();
    redis.second_offset = -1;
    redis.words = {"new"};
    world.run(100);
  }
  void load_and_commit() {
    load();
    machine().commit_restore(now(), "backup");
  }
  void check_all_hold(const Words& words) {
    machine().end_restore(now());
    REQUIRE(world.run_until_settled());
    for (const std::string id : {"a1", "b2", "c3"}) CHECK(world.node(id).redis.words == words);
  }

  World world;
  const std::string primary = "c3", loader = "a1";
};

struct RestoringBesideWitness : Restoring {
  RestoringBesideWitness() : Restoring(true) {}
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

TEST_CASE_METHOD(RestoringBesideWitness, "I5: only an operator elects a failed restore's file") {
  load();
  world.kill(primary);
  SECTION("the restore ends") { machine().end_restore(now()); }
  SECTION("the node restarts") {
    world.kill(loader);
    world.start(loader);
  }
  REQUIRE_FALSE(world.run_until([&] { return !world.leader().empty(); }, 20'000));
  CHECK(machine().view().why.text().find("FORCE " + loader) == std::string::npos);
  world.forgive();
  REQUIRE(world.force(loader, loader).ok());
  REQUIRE(world.run_until([&] { return world.leader() == loader; }));
  CHECK(encode(machine().state()).find("restoring") == std::string::npos);
}

TEST_CASE_METHOD(RestoringBesideWitness, "I5: a failed restore's file loses against any Redis") {
  const Words kept = GENERATE(Words{}, Words{"old"});
  load();
  world.kill_redis(primary);
  machine().end_restore(now());
  world.start_redis(primary, kept);
  world.run(100);
  REQUIRE(world.run_until_settled());
  CHECK(world.node(loader).redis.words == kept);
  CHECK(encode(machine().state()).find("restoring") == std::string::npos);
}

TEST_CASE_METHOD(Restoring, "I5: if the file is lost after the switch, the newest old data wins") {
  constexpr std::int64_t kStalled = 1'000'000;
  world.slow_orders["b2"] = kStalled;
  REQUIRE(world.write("late"));
  world.forgive();
  load_and_commit();
  REQUIRE(world.run_until([&] { return world.leader() == loader; }));
  world.slow_orders[primary] = kStalled;
  world.run(100);
  REQUIRE(world.machine(primary).state().forks.size() == 1);
  world.kill_redis(loader);
  world.start_redis(loader);
  world.slow_orders.clear();
  world.run(100);
  check_all_hold({"old", "late"});
}

TEST_CASE("a restore is durable only once enough voters hold it, also after a switchover") {
  World world;
  const Words ids{"a1", "b2", "c3", "d4", "e5"};
  for (const std::string& id : ids) world.add(id, true, 5);
  for (const std::string& id : ids) world.start(id);
  REQUIRE(world.run_until_settled());
  REQUIRE(world.leader() == "a1");
  Leadership& loader = *world.node("b2").machine;
  const auto progress = [&] { return loader.restore_progress(Instant{world.now()}); };
  REQUIRE(loader.begin_restore(Instant{world.now()}).ok());
  REQUIRE(world.run_until([&] { return progress().stage == Stage::kFenced; }));
  test::FakeRedis& redis = world.node("b2").redis;
  redis.replid = "backup";
  redis.replid2.clear();
  redis.words = {"new"};
  world.run(100);
  loader.commit_restore(Instant{world.now()}, "backup");
  // Runs the cluster for `ms` milliseconds without letting c3, d4 and e5 receive the restored data.
  // Their Redis stalls on an order to replicate, but obeys other orders promptly.
  const auto run_without_copies = [&](std::int64_t ms) {
    for (; ms > 0; --ms) {
      for (const char* id : {"c3", "d4", "e5"})
        world.slow_orders[id] = world.node(id).redis.order.kind == OrderKind::kFollow ? 100'000 : 3;
      world.run(1);
    }
  };
  run_without_copies(2000);
  REQUIRE(world.switch_over("b2", "a1").ok());
  run_without_copies(3000);
  REQUIRE(world.leader() == "a1");
  CHECK(progress().holders == Words{"a1", "b2"});
  CHECK(progress().stage == Stage::kSpreading);
  CHECK_FALSE(progress().durable);
  world.slow_orders.erase("c3");
  world.run(1000);
  CHECK(progress().holders == Words{"a1", "b2", "c3"});
  CHECK(progress().durable);
  world.slow_orders.clear();
  CHECK(world.run_until([&] { return progress().stage == Stage::kDone; }));
}

TEST_CASE_METHOD(Restoring, "a failing disk moves the primary only after its restore has ended") {
  world.forgive();
  load_and_commit();
  REQUIRE(reaches(Stage::kDone));
  world.node(loader).redis.disk_trouble = "its disk is full";
  world.run(2000);
  CHECK(world.leader() == loader);
  machine().end_restore(now());
  CHECK(world.run_until([&] { return !world.leader().empty() && world.leader() != loader; }));
}

}  // namespace azimuth::restore_test
