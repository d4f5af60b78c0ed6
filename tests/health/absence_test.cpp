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

TEST_CASE_METHOD(Outage, "without quorum writes, a majority goes on after 30 s") {
  uses_quorum = false;
  keeps_nothing = GENERATE(false, true);
  begin();
  cut_power();
  boot({"b2", keeps_nothing ? GENERATE("a1", "c3") : "c3"});
  CHECK_FALSE(leads_after(30));
  CHECK_THAT(why(), Catch::Contains("the wait ends in") && Catch::Contains("only async writes"));
  CHECK(leads_after(5));
  CHECK(saw("elect_without"));
}

TEST_CASE_METHOD(Outage, "nobody is awaited once the last leader is back with its AOF") {
  uses_quorum = syncs_each_write = GENERATE(false, true);
  begin();
  cut_power();
  boot({"a1", "b2"});
  std::string winner = "a1";
  SECTION("a replica stays away") {}
  SECTION("it runs, but is cut off") { boot({"c3"}), isolate("c3"); }
  SECTION("its Redis is down") { start("c3"); }
  SECTION("it is loading") {
    boot({"c3"});
    node("c3").redis.loading = node("c3").redis.copying = true;
  }
  SECTION("clients had deleted all keys") {
    for (const char* id : {"a1", "b2"}) node(id).redis.words.clear();
    forgive();
  }
  SECTION("pings had moved the offset of an idle leader") {
    rewrite = [own = epoch()](GroupMessage& message) {
      if (auto* promise = std::get_if<Promise>(&message))
        promise->leader_at = {own, kMiB}, promise->writes.recent_bytes = 14;
    };
  }
  SECTION("the other replica holds more") { start_redis_from_aof(winner = "b2", {"x", "y"}); }
  pass(4);
  CHECK(leader() == winner);
  CHECK(saw("elect_without"));
}

TEST_CASE_METHOD(Outage, "the last leader ends a wait that has begun") {
  uses_quorum = false;
  for (const char* id : {"a1", "b2", "c3", "d4", "e5"}) add(id, true, 5);
  for (const char* id : {"a1", "b2", "c3", "d4", "e5"}) start(id);
  pass(10);
  REQUIRE((leader() == "a1" && write("x")));
  pass(1);
  for (const char* id : {"d4", "e5"}) kill(id), kill_redis(id);
  cut_power();
  boot({"b2", "c3", "d4"});
  CHECK_FALSE(leads_after(20));
  boot({"a1"});
  CHECK(leads_after(4));
}

TEST_CASE_METHOD(Outage, "a last leader whose file may lack much does not end the wait") {
  uses_quorum = false;
  begin();
  REQUIRE(switch_over("a1", "c3").ok());
  pass(3);
  const test::FakeRedis saved = node("c3").redis;
  const std::uint64_t own = epoch();
  cut_power();
  boot({"b2", "c3"});
  start_redis_from_aof("b2", {"x", "y"});
  SECTION("a snapshot") { start_redis_from_snapshot("c3", saved); }
  SECTION("a snapshot of Redis 6") { node("c3").redis.release.major = 6; }
  SECTION("no file") { start_redis("c3"); }
  SECTION("an AOF of an earlier epoch") { --node("c3").redis.checkpoints.at(0).position.epoch; }
  SECTION("an AOF that another voter knows to be stale") {
    node("b2").machine->raise_stale_below({own, 2});
  }
  SECTION("an AOF that ends before a record of its own") {
    kill("c3"), node("c3").disk->members.behind = {{"b2", {own, 2}}}, start("c3");
  }
  SECTION("an AOF that was flushed") {
    start_redis_from_aof("c3", {"x", "y"}), node("c3").redis.words.clear();
  }
  SECTION("an AOF that lacks over five seconds of what a voter has heard") {
    rewrite = [&](GroupMessage& message) {
      if (auto* promise = std::get_if<Promise>(&message)) promise->stale.aged = {own, 1000};
    };
  }
  SECTION("an AOF under release 0.6.0") {
    rewrite = [](GroupMessage& message) {
      if (auto* promise = std::get_if<Promise>(&message)) promise->disk.from_aof = false;
    };
    // Only b2 learns that the other is free to vote, so it coordinates every ballot.
    filter = [](const std::string&, const std::string& to, const GroupMessage& message) {
      return to == "b2" || !std::holds_alternative<ProbeReply>(message);
    };
  }
  CHECK_FALSE(leads_after(30));
  CHECK(leads_after(5));
}

TEST_CASE_METHOD(Outage, "beside the last leader's AOF, only quorum writes wait for a non-voter") {
  uses_quorum = GENERATE(false, true);
  test::three_and_a_reader(*this);
  pass(1);
  kill("d4");
  cut_power();
  boot({"a1", "b2", "c3"});
  CHECK(leads_after(4) != uses_quorum);
  CHECK(leads_after(31));
}

TEST_CASE_METHOD(Outage, "a written force_after_ms holds even if the last leader is back") {
  uses_quorum = false;
  begin();
  cut_power();
  const Duration written = seconds(GENERATE(0, 50));
  for (const char* id : {"a1", "b2"}) node(id).settings.force_after = written;
  boot({"a1", "b2"});
  CHECK_FALSE(leads_after(50));
  CHECK(leads_after(8) == (written.ms != 0));
}

TEST_CASE_METHOD(Outage, "a winner that is stopped before it leads calls for no operator") {
  has_aofs = false;
  begin();
  const std::uint64_t led = epoch();
  const test::FakeRedis saved = node("a1").redis;
  leave("a1");
  const auto has_won = [&](const std::string& id) { return node(id).disk->leader == id; };
  REQUIRE(run_until([&] { return has_won("b2") || has_won("c3"); }));
  for (const char* id : {"b2", "c3"}) leave(id);
  pass(3);
  const std::string winner = has_won("b2") ? "b2" : "c3";
  REQUIRE(node(winner).disk->forks.back().epoch == led);
  const std::string other = GENERATE(false, true) ? "a1" : winner == "b2" ? "c3" : "b2";
  for (const std::string& id : {winner, other}) start_redis_from_snapshot(id, saved), start(id);
  CHECK_FALSE(leads_after(30));
  CHECK(leads_after(5));
}

TEST_CASE_METHOD(Outage, "I3: after a quorum write, the wait has no limit") {
  keeps_nothing = GENERATE(false, true);
  begin();
  cut_power();
  boot({"b2", GENERATE("a1", "c3")});
  CHECK_FALSE(leads_after(120));
  CHECK_THAT(why(), Catch::Contains("has no limit, and going on may lose quorum writes"));
}

TEST_CASE_METHOD(Outage, "a quorum write of an earlier primary is no reason to wait") {
  begin();
  REQUIRE(switch_over("a1", "c3").ok());
  REQUIRE(leads_after(3));
  cut_power();
  boot({"a1", "b2"});
  CHECK(leads_after(35));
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

TEST_CASE_METHOD(Outage, "I18: two synced disks of three go on without an operator") {
  syncs_each_write = true;
  begin();
  syncs_each_write = GENERATE(true, false);
  run(100);
  cut_power();
  boot({"b2", "c3"});
  CHECK_FALSE(leads_after(30));
  CHECK(leads_after(5) == syncs_each_write);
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
  CHECK(leads_after(35) != returns);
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
  for (int i = 0; i < 8; ++i) start("a1"), pass(2), kill("a1"), pass(3);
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
