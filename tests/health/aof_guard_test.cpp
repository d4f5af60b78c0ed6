// Tests when azimuth holds `appendonly yes` back from a Redis that has restarted without its AOF.
#include "health/config/aof_guard.h"

#include "tests/catch.h"

namespace azimuth::aof_guard_test {
namespace {

using config::append_only;
using config::Memory;

// A member whose Redis has `appendonly no` in its file.
struct Member {
  config::Store store;
  config::AofGuard guard{store.record, store.memory};

  Member() { store.memory.set(append_only(), &Memory::Entry::filed, config::hash_of("no")); }

  void order(const char* value) {
    const config::RecordVersion version = store.record.next_version(1);
    store.record.put(append_only(), {value, version, version});
  }
};

}  // namespace

TEST_CASE("an AOF that was not loaded ends where its process was last seen, or else in its epoch") {
  Member member;
  member.store.memory.set_process("first", "7.0");
  member.guard.update(true, 4, true);
  Position end{4, UINT64_MAX};
  SECTION("the node has crashed too") {}
  SECTION("the member has led one side of a split") {
    member.guard.update(true, 9, false);
    end = kNoLimit;
  }
  SECTION("the node has seen the end") { member.guard.on_data_end("first", end = {4, 700}); }
  SECTION("it has seen the end of an earlier process") {
    member.guard.on_data_end("first", {4, 700});
    member.store.memory.set_process("second", "7.0");
  }
  member.guard.on_data_end("last", {4, 100});
  member.guard.on_started_without();
  member.store.memory.set_process("last", "7.0");
  member.guard.update(false, 4, true);
  CHECK(member.guard.holds());
  CHECK(member.guard.end() == end);

  // A process that never had the file says nothing about it.
  member.guard.on_data_end("last", {4, 100});
  member.guard.on_started_without();
  CHECK(member.guard.end() == end);
}

TEST_CASE("data includes an AOF only if its history has not left that file's before the end") {
  constexpr Position kWholeEpoch{4, UINT64_MAX};
  GroupState state;
  state.forks = {{4, "A", 100}, {6, "B", 700}};
  GroupView view;
  view.epoch = 6;
  view.replid = "B";
  LocalRedis redis;
  redis.alive = true;
  redis.replid = "B";
  redis.offset = 900;
  redis.done = OrderKind::kFollow;
  redis.done_epoch = 6;
  const auto has = [&](Position end) { return config::includes(state, redis, view, end); };

  SECTION("after a failover") {
    CHECK((has({4, 700}) && has({6, UINT64_MAX})));
    CHECK_FALSE((has({4, 701}) || has(kWholeEpoch) || has({5, 0}) || has(kNoLimit)));
  }
  SECTION("after a switchover") {
    view.lossless_from = 4;
    CHECK(has(kWholeEpoch));
    CHECK_FALSE(has({5, UINT64_MAX}));
    redis.done = OrderKind::kFence;
    CHECK_FALSE(has(kWholeEpoch));
  }
  SECTION("after the same Redis was elected again") {
    state.forks[0].replid = "B";
    CHECK(has(kWholeEpoch));
  }
  SECTION("after a restart from a snapshot") {
    redis.done = OrderKind::kFence;
    redis.replid = "own";
    redis.replid2 = "A";
    redis.second_offset = 601;
    CHECK(has({4, 600}));
    CHECK_FALSE(has({4, 601}));
    redis.loading = true;
    CHECK_FALSE(has({4, 600}));
  }
}

TEST_CASE("operators are not advised to restore an AOF, and doctor knows both wordings") {
  const std::string sent = config::aof_not_loaded("a"), shown = config::for_operators(sent);
  CHECK(shown.find("restore") == std::string::npos);
  CHECK((config::is_aof_not_loaded(sent) && config::is_aof_not_loaded(shown)));
}

TEST_CASE("only an appendonly no from after the restart gives the AOF up") {
  Member member;
  member.order("no");
  member.guard.update(true, 4, false);
  member.guard.on_started_without();
  member.guard.update(false, 5, true);
  CHECK(member.guard.holds());
  member.order("no");
  member.guard.update(false, 5, true);
  CHECK_FALSE(member.guard.holds());
}

TEST_CASE("an AOF that the operator has turned off is not guarded") {
  Member member;
  SECTION("by CONFIG SET") {
    member.guard.update(true, 4, false);
    member.guard.update(false, 4, false);
  }
  SECTION("in Redis's file") {
    member.store.memory.set(append_only(), &Memory::Entry::filed, config::hash_of("yes"));
    member.guard.update(true, 4, false);
  }
  member.guard.on_started_without();
  CHECK_FALSE(member.guard.holds());
}

TEST_CASE("an AOF that the last release has turned on is guarded") {
  Member member;
  member.store.memory.set(append_only(), {{1, 1}, config::hash_of("yes"), config::hash_of("no")});
  member.guard.on_started_without();
  member.guard.update(false, 1, true);
  CHECK(member.guard.holds());
}

TEST_CASE("the guard's state is synced to disk before the AOF is turned on") {
  Member member;
  const auto save = [&] {
    config::Save begun = member.store.begin_save({});
    member.store.end_save(true);
    return begun;
  };
  const std::string first = save().bytes;
  member.guard.on_switching_on();
  const config::Save second = save();
  CHECK((second.durable && !second.replaces));
  Result<config::Store> loaded = config::Store::load(first + second.bytes, {});
  REQUIRE(loaded.ok());
  config::AofGuard guard(loaded->record, loaded->memory);
  guard.on_started_without();
  CHECK(guard.holds());
}

}  // namespace azimuth::aof_guard_test
