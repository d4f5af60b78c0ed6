// Tests how long an election waits for an absent voter (health/leadership/absent_voters.md).
#include <string>

#include "tests/catch.h"
#include "tests/health/leadership_world.h"

namespace azimuth::absence_test {
namespace {

using test::Words;

// Three members with AOFs and checkpoints. a1 leads.
struct Outage : test::World {
  Outage() { has_aofs = writes_checkpoints = true; }

  void begin() {
    test::three(*this).run(500);
    REQUIRE(leader() == "a1");
    REQUIRE(write("x"));
    run(500);
  }
  void cut_power() {
    for (const char* id : {"a1", "b2", "c3"}) kill(id), kill_redis(id);
    pass(3);
  }
  void boot(const Words& ids) {
    for (const std::string& id : ids) {
      keeps_nothing ? start_redis(id) : start_redis_from_aof(id, {"x"});
      start(id);
    }
  }
  void pass(std::int64_t duration_s) {
    for (const std::int64_t end = now() + duration_s * 1000; now() < end;) run_to_next_event(50);
  }
  bool leads_after(std::int64_t duration_s) { return pass(duration_s), !leader().empty(); }
  std::string why() { return machine("b2").view().why.text(); }
};

}  // namespace

TEST_CASE_METHOD(Outage, "without quorum writes, a majority goes on after a minute") {
  uses_quorum = false;
  keeps_nothing = GENERATE(false, true);
  begin();
  cut_power();
  boot({"b2", GENERATE("a1", "c3")});
  CHECK_FALSE(leads_after(58));
  CHECK_THAT(why(), Catch::Contains("the wait ends in") && Catch::Contains("only async writes"));
  CHECK(leads_after(10));
  CHECK(saw("elect_without"));
}

TEST_CASE_METHOD(Outage, "I3: after a quorum write, the wait has no limit") {
  keeps_nothing = GENERATE(false, true);
  begin();
  cut_power();
  boot({"b2", "c3"});
  CHECK_FALSE(leads_after(120));
  CHECK_THAT(why(), Catch::Contains("has no limit, and going on may lose quorum writes"));
}

TEST_CASE_METHOD(Outage, "a quorum write of an earlier primary is no reason to wait") {
  begin();
  REQUIRE(switch_over("a1", "c3").ok());
  REQUIRE(leads_after(3));
  cut_power();
  boot({"a1", "b2"});
  CHECK(leads_after(68));
}

TEST_CASE_METHOD(Outage, "I3: the first quorum write waits until a majority has saved that fact") {
  test::three(*this).run(500);
  for (const char* id : {"b2", "c3"}) slow_down_disk(id, 600);
  REQUIRE(write("x"));
  REQUIRE(run_until([&] { return is_acknowledged("x"); }));
  CHECK(std::max(node("b2").disk->members.quorum_epoch, node("c3").disk->members.quorum_epoch) ==
        epoch());
}

TEST_CASE_METHOD(Outage, "with a quorum listener, the first quorum write waits for no save") {
  for (const char* id : {"a1", "b2", "c3"}) add(id).settings.expects_quorum = true;
  for (const char* id : {"a1", "b2", "c3"}) start(id);
  REQUIRE(leads_after(5));
  for (const char* id : {"a1", "b2", "c3"}) slow_down_disk(id, 3000);
  REQUIRE(write("x"));
  run(500);
  CHECK(is_acknowledged("x"));
}

TEST_CASE_METHOD(Outage, "I18: two synced disks of three go on after ten seconds") {
  syncs_each_write = true;
  begin();
  syncs_each_write = GENERATE(true, false);
  run(100);
  cut_power();
  boot({"b2", GENERATE("a1", "c3")});
  CHECK_FALSE(leads_after(9));
  CHECK(leads_after(9) == syncs_each_write);
}

TEST_CASE_METHOD(Outage, "I3: an orderly stop counts only until the member takes part again") {
  begin();
  for (const char* id : {"b2", "c3"}) leave(id);
  const bool returns = GENERATE(false, true);
  if (returns) {
    for (const char* id : {"b2", "c3"}) start(id);
    REQUIRE(leads_after(3));
    REQUIRE(write("y"));
    run(500);
  }
  cut_power();
  boot({"b2", "c3"});
  CHECK(leads_after(18) != returns);
}

TEST_CASE_METHOD(Outage, "a cluster without quorum writes still waits if it has a reason") {
  uses_quorum = false;
  begin();
  cut_power();
  boot({"b2", "c3"});
  SECTION("a member is loading") {
    boot({"a1"});
    node("a1").redis.loading = node("a1").redis.copying = true;
  }
  SECTION("those present have lost their files") { start_redis("b2"), start_redis("c3"); }
  SECTION("the operator wants it") {
    for (const char* id : {"b2", "c3"})
      kill(id), node(id).settings.force_after = Duration{}, start(id);
  }
  SECTION("a voter has run release 0.5.0") {
    kill("c3"), node("c3").disk->members.quorum_epoch = kAnyEpoch, start("c3");
  }
  CHECK_FALSE(leads_after(120));
}

TEST_CASE_METHOD(Outage, "a voter that crashes again and again does not prolong the wait") {
  uses_quorum = false;
  begin();
  cut_power();
  boot({"b2", "c3"});
  for (int i = 0; i < 14; ++i) start("a1"), pass(2), kill("a1"), pass(3);
  CHECK_FALSE(leader().empty());
}

TEST_CASE_METHOD(Outage, "a stale member is not elected, even after all voters have restarted") {
  uses_quorum = false;
  begin();
  kill("c3");
  pass(3);
  node("a1").redis.offset_before = kStaleLagBytes + 1;
  pass(7);
  const Position saved = machine("b2").stale_below();
  cut_power();
  boot({"b2", "c3"});
  node("b2").machine->raise_stale_below(saved);
  start_redis("b2");
  CHECK_FALSE(leads_after(120));
  CHECK_THAT(why(), Catch::Contains("far more than a failover"));
}

TEST_CASE_METHOD(Outage, "I5: a voter without its state is awaited unless its Redis is blank") {
  begin();
  cut_power();
  boot({"b2", "c3"});
  node("a1").disk.reset();
  const bool is_blank = GENERATE(false, true);
  start_redis("a1", is_blank ? Words{} : Words{"x"});
  start("a1");
  CHECK(leads_after(8) == is_blank);
}

TEST_CASE_METHOD(Outage, "I5: the advice names a voter without its state if that one holds more") {
  begin();
  cut_power();
  boot({"b2", "c3"});
  start_redis_from_aof("a1", {"x", "y"});
  node("a1").disk.reset();
  start("a1");
  CHECK_FALSE(leads_after(8));
  CHECK_THAT(why(), Catch::Contains("ELECT FORCE a1"));
}

}  // namespace azimuth::absence_test
