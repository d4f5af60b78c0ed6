// Tests which members are stale although they lack few bytes (health/leadership/absent_voters.md).
#include <string>

#include "tests/catch.h"
#include "tests/health/leadership_world.h"

namespace azimuth::stale_test {
namespace {

using test::Words;

// a1 leads. The other members follow in the order of their names, and then come the witnesses.
struct Cluster : test::World {
  Cluster() {
    reports_writes = writes_checkpoints = true;
    uses_quorum = false;
  }

  void begin(const Words& members, const Words& witnesses) {
    const auto count = static_cast<std::uint32_t>(members.size());
    for (const std::string& id : members) add(id, true, count);
    for (const std::string& id : witnesses) add(id, false, count);
    for (const Words* ids : {&members, &witnesses})
      for (const std::string& id : *ids) start(id);
    pass(8);
    REQUIRE(leader() == "a1");
    REQUIRE(machine("a1").view().electorate.voters.size() == nodes().size());
    write_for(0);
  }
  void pass(std::int64_t duration_s) {
    for (const std::int64_t end = now() + duration_s * 1000; now() < end;) run_to_next_event(50);
  }
  // Writes now, and once more after `duration_s`.
  void write_for(std::int64_t duration_s) {
    for (const std::int64_t pause_s : {duration_s, std::int64_t{1}}) {
      REQUIRE(write("w" + std::to_string(now()) + "-" + std::to_string(++written_)));
      pass(pause_s);
    }
  }
  void cut_off(const std::string& id) { isolate(id), pass(2); }
  void crash(const std::string& id) { kill(id), kill_redis(id); }
  // The node comes back with the record that it has saved.
  void restart(const std::string& id) {
    const StaleRecord saved = machine(id).stale_record();
    kill(id), start(id);
    node(id).machine->recall(saved);
  }
  // Whether there is a leader once every wait with a limit has ended.
  bool goes_on() { return pass(40), !leader().empty(); }
  std::string why() { return machine("b2").view().why.text(); }

 private:
  int written_ = 0;
};

}  // namespace

TEST_CASE_METHOD(Cluster, "a replica that has missed over a minute of writes does not win") {
  begin({"a1", "b2"}, {"w3"});
  cut_off("b2");
  write_for(61);
  crash("a1");
  if (GENERATE(false, true)) restart("w3");
  heal();
  CHECK_FALSE(goes_on());
  CHECK_THAT(why(), Catch::Contains("b2 is the most current, but lacks over a minute of writes") &&
                        Catch::Contains("has no limit") && Catch::Contains("ELECT FORCE b2"));
  REQUIRE(force("b2", "b2").ok());
  REQUIRE(goes_on());
  CHECK(std::ranges::count(machine("w3").stale_record().missed, "b2", &MissedWrites::node) == 0);
}

TEST_CASE_METHOD(Cluster, "idle time makes no replica stale, nor does the time without a primary") {
  begin({"a1", "b2"}, {"w3"});
  cut_off("b2");
  pass(70);
  write_for(59);
  pass(70);
  crash("a1");
  pass(70);
  heal();
  pass(5);
  CHECK(leader() == "b2");
}

TEST_CASE_METHOD(Cluster, "a replica is stale until it has replayed all but the last minute") {
  begin({"a1", "b2"}, {"w3"});
  cut_off("b2");
  for (int i = 0; i < 4; ++i) write_for(40);
  // The last two words span 40 s, and the last four 81 s.
  const std::int64_t lacking = GENERATE(2, 5);
  node("b2").redis.words = node("a1").redis.words;
  node("b2").redis.words.resize(node("a1").redis.words.size() - static_cast<std::size_t>(lacking));
  crash("a1");
  heal();
  CHECK(goes_on() == (lacking == 2));
}

TEST_CASE_METHOD(Cluster, "with five voters, missed writes add up over a failover") {
  begin({"a1", "b2", "c3"}, {"w4", "w5"});
  cut_off("b2");
  write_for(35);
  const bool moves = GENERATE(false, true);
  if (moves) {
    REQUIRE(switch_over("a1", "c3").ok());
  } else {
    restart("a1");
  }
  pass(5);
  REQUIRE(leader() == (moves ? "c3" : "a1"));
  write_for(35);
  for (const char* id : {"a1", "c3"}) crash(id);
  heal();
  CHECK_FALSE(goes_on());
  CHECK_THAT(why(), Catch::Contains("lacks over a minute of writes"));
}

TEST_CASE_METHOD(Cluster, "a replica that was in sync wins at once beside a stale one") {
  begin({"a1", "b2", "c3"}, {});
  cut_off("b2");
  write_for(61);
  crash("a1");
  heal();
  pass(5);
  CHECK(leader() == "c3");
}

TEST_CASE_METHOD(Cluster, "an old snapshot wins unless its member is still out of sync") {
  begin({"a1", "b2"}, {"w3"});
  const std::string present = GENERATE("a1", "b2");
  const bool has_caught_up = GENERATE(false, true);
  const test::FakeRedis saved = node(present).redis;
  cut_off("b2");
  write_for(61);
  if (has_caught_up) heal(), pass(5);
  for (const char* id : {"a1", "b2"}) crash(id);
  heal();
  start_redis_from_snapshot(present, saved);
  start(present);
  CHECK(goes_on() == (has_caught_up || present == "a1"));
}

TEST_CASE_METHOD(Cluster, "a cluster that saves nothing returns after a long absence too") {
  keeps_nothing = true;
  writes_checkpoints = false;
  begin({"a1", "b2"}, {"w3"});
  const test::FakeRedis last_copy = node("b2").redis;
  crash("b2");
  pass(2);
  write_for(61);
  crash("a1");
  GENERATE(false, true) ? start_redis("b2") : start_redis_from_snapshot("b2", last_copy);
  start("b2");
  CHECK(goes_on());
}

TEST_CASE_METHOD(Cluster, "I3: a synced AOF wins only if it has the last confirmed write") {
  has_aofs = syncs_each_write = uses_quorum = true;
  begin({"a1", "b2"}, {"w3"});
  const std::string present = GENERATE("a1", "b2");
  const bool is_old_copy = GENERATE(false, true);
  // The leader's copy then says that no later write relies on b2.
  if (present == "a1") cut_off("b2");
  const std::optional<GroupState> old_state = node(present).disk;
  Words file = node(present).redis.words;
  heal(), pass(3);
  write_for(1);
  if (!is_old_copy) file = node(present).redis.words;
  // Later `async` writes need not be in the file.
  uses_quorum = false;
  pass(2), write_for(1);
  for (const char* id : {"a1", "b2"}) crash(id);
  if (is_old_copy) node(present).disk = old_state;
  start_redis_from_aof(present, file);
  start(present);
  CHECK(goes_on() != is_old_copy);
  if (!is_old_copy) return;
  CHECK_THAT(machine("w3").view().why.text(),
             Catch::Contains(present + " lacks writes that a quorum has confirmed"));
  forgive();
  REQUIRE(force(present, present).ok());
  REQUIRE(goes_on());
  CHECK(machine("w3").stale_record().confirmed == Position{});
}

TEST_CASE_METHOD(Cluster, "a confirmed write is remembered over a failover, and delays none") {
  uses_quorum = true;
  begin({"a1", "b2", "c3"}, {});
  lags["c3"] = 10'000;
  write_for(1);
  const Position confirmed = machine("a1").stale_record().confirmed;
  REQUIRE(confirmed.offset == 4);
  crash("a1");
  pass(3);
  CHECK(leader() == "b2");
  CHECK(machine("c3").stale_record().confirmed == confirmed);
}

TEST_CASE_METHOD(Cluster, "the record ends under a leader of release 0.6.0, which cannot keep it") {
  begin({"a1", "b2"}, {"w3"});
  cut_off("b2");
  write_for(61);
  rewrite = [](GroupMessage& message) {
    if (auto* const renew = std::get_if<Renew>(&message)) renew->stale = {};
  };
  pass(1);
  CHECK(machine("w3").stale_record() == StaleRecord{});
}

TEST_CASE("the record only lengthens a message, so release 0.6.0 reads the rest") {
  const auto check = [](auto message) {
    message.writes.quorum_epoch = 2;
    const std::string without = encode(message);
    message.stale = {{2, 90}, {{"b2", {2, 70}, 61'000}}};
    CHECK(encode(message).starts_with(without));
    CHECK(*decode_group_message(encode(message)) == GroupMessage(message));
  };
  check(Renew{});
  check(Promise{});
}

}  // namespace azimuth::stale_test
