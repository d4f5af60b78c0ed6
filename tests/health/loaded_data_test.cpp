// Tests the description of a member's data for each way in which Redis can start, and what the
// member reports about that data.
#include "health/leadership/loaded_data.h"

#include "health/leadership/consensus/report.h"
#include "health/redis/parked.h"
#include "tests/catch.h"

namespace azimuth::loaded_data_test {
namespace {

using Source = LoadedData::Source;
using Log = LoadedData::Log;

// A member that has followed epoch 5. Its Redis has restarted as a primary, with keys.
struct Member {
  Member() {
    state.node = "b2";
    state.leader = "a1";
    state.adopted = true;
    state.accepted = 5;
    state.electorate = {5, 3, {"a1", "b2", "c3"}};
    state.forks = {{3, "r3", 0}, {5, "r5", 300}};
    state.intact_run_id = "before";
    state.members.checkpoints_from = {5, 350};
    redis.alive = redis.master = true;
    redis.empty = false;
    redis.run_id = "after";
    redis.replid = "own";
  }

  void load_snapshot(const char* replid, std::int64_t offset) {
    redis.replid2 = replid;
    redis.offset = static_cast<std::uint64_t>(offset);
    redis.second_offset = offset + 1;
  }
  void replicate(std::string_view primary, const char* replid, std::uint64_t offset) {
    redis.master = false;
    redis.primary = primary;
    redis.replid = replid;
    redis.offset = offset;
  }
  void add_checkpoint(std::uint64_t offset) {
    redis.checkpoints.push_back({state.founding, {5, offset}, "r5", offset});
  }
  LoadedData data() const { return loaded_data(state, redis); }
  Promise promise() const { return promise_about(state, redis, true); }

  GroupState state;
  LocalRedis redis;
};

}  // namespace

TEST_CASE_METHOD(Member, "loaded data: a Redis that has synced no longer counts as restarted") {
  replicate("127.0.0.1:40000", "r5", 400);
  redis.replid2 = "r3";
  redis.second_offset = 301;
  redis.run_id = GENERATE("before", "after");
  CHECK(data().source == Source::kProcess);
  CHECK(data().position == Position{5, 400});
  CHECK(data().same_process == (redis.run_id == "before"));
  CHECK_FALSE(data().restarted());
  CHECK_FALSE(data().written);
}

TEST_CASE_METHOD(Member, "loaded data: a snapshot is the same, parked or not") {
  SECTION("parked") { replicate(kParkedPrimary, "r5", 400); }
  SECTION("as a primary") { load_snapshot("r5", 400); }
  CHECK(data().source == Source::kSnapshot);
  CHECK(data().parked == !redis.master);
  CHECK(data().replid == "r5");
  CHECK(data().offset == 400);
  CHECK(data().position == Position{5, 400});
  CHECK(data().restarted());
  CHECK_FALSE(data().written);
}

TEST_CASE_METHOD(Member, "loaded data: writes after the load do not move the position") {
  load_snapshot("r5", 400);
  ++redis.offset;
  CHECK(data().written);
  CHECK(data().offset == 400);
  CHECK(data().position == Position{5, 400});
}

TEST_CASE_METHOD(Member, "loaded data: a promoted replica has not restarted") {
  load_snapshot("r5", 400);
  redis.run_id = state.intact_run_id;
  CHECK(data().position == Position{5, 400});
  CHECK_FALSE(data().restarted());
}

TEST_CASE_METHOD(Member, "loaded data: a snapshot with an unlisted id has only an offset") {
  load_snapshot("unlisted", 400);
  CHECK(data().source == Source::kSnapshot);
  CHECK_FALSE(data().position);
  CHECK_FALSE(promise().known);
  CHECK(promise().position == Position{0, 400});
}

TEST_CASE_METHOD(Member, "loaded data: without an id, nothing shows whether Redis was written") {
  Source expected = Source::kLog;
  SECTION("an AOF") { redis.forgets_offset = true; }
  SECTION("a snapshot of Redis 6") { redis.release.major = 6; }
  SECTION("keys that no file explains") { expected = Source::kUnknown; }
  CHECK(data().source == expected);
  CHECK(data().replid.empty());
  CHECK_FALSE(data().position);
  CHECK(data().restarted());
  CHECK(data().written);
}

TEST_CASE_METHOD(Member, "loaded data: only a Redis that has loaded its AOF reports one") {
  redis.forgets_offset = true;
  bool expected = false;
  SECTION("an AOF") { expected = true; }
  SECTION("an AOF of Redis 6") { redis.release.major = 6, expected = redis.has_appended = true; }
  SECTION("a snapshot of Redis 6") { redis.release.major = 6; }
  SECTION("a snapshot, after which the AOF was switched on") {
    load_snapshot("r5", 400);
    redis.has_appended = true;
  }
  SECTION("an AOF that is still loading") { redis.loading = true; }
  CHECK(promise().disk.from_aof == expected);
}

TEST_CASE_METHOD(Member, "loaded data: a log with commands tells deleted keys from lost ones") {
  redis.empty = redis.forgets_offset = true;
  CHECK(data().source == Source::kNothing);
  CHECK(data().log == Log::kBlank);
  CHECK(promise().empty);
  CHECK(reply_about(state, redis).holds_nothing);
  redis.has_appended = true;
  CHECK(data().source == Source::kLog);
  CHECK(data().log == Log::kFilled);
  CHECK_FALSE(promise().empty);
  CHECK_FALSE(reply_about(state, redis).holds_nothing);
}

TEST_CASE_METHOD(Member, "loaded data: only a checkpoint without a later gap is fresh") {
  CHECK_FALSE(data().fresh);
  add_checkpoint(349);
  CHECK_FALSE(data().fresh);
  add_checkpoint(350);
  CHECK(data().checkpoint.offset == 350);
  CHECK(data().fresh);
  state.members.checkpoints_from = kNoLimit;
  CHECK_FALSE(data().fresh);
}

TEST_CASE_METHOD(Member, "loaded data: another table counts only the checkpoints that it lists") {
  add_checkpoint(400);
  CHECK(loaded_data(state, redis, state.forks).checkpoint.offset == 400);
  state.forks = {{7, "r7", 0}};
  CHECK(loaded_data(state, redis, state.forks).checkpoint == Checkpoint{});
  CHECK(data().checkpoint.offset == 400);
}

TEST_CASE_METHOD(Member, "I5: a snapshot that was flushed after the load reports no position") {
  load_snapshot("r5", 450);
  add_checkpoint(400);
  redis.empty = true;
  CHECK(promise().position == Position{5, 450});
  redis.offset += 41;
  CHECK_FALSE(promise().known);
  CHECK(promise().checkpoint == Position{5, 400});
  CHECK(promise().disk.emptied);
}

TEST_CASE_METHOD(Member, "I5: a Redis that is loading reports no checkpoint") {
  add_checkpoint(400);
  REQUIRE(reply_about(state, redis).at_least == Position{5, 400});
  redis.loading = redis.copying = true;
  CHECK(promise().checkpoint == Position{});
  CHECK(reply_about(state, redis).at_least == Position{});
  CHECK(reply_about(state, redis).unplaced);
}

TEST_CASE_METHOD(Member, "I15: the file of a Redis that has diverged is not complete") {
  load_snapshot("r5", 400);
  state.members.stopped_at = {5, 400};
  redis.diverged = GENERATE(false, true);
  CHECK(promise().disk.complete == !redis.diverged);
}

TEST_CASE_METHOD(Member, "I5: a former leader whose state was put back reports no position") {
  load_snapshot("r5", 400);
  state.forgetful = true;
  CHECK(reply_about(state, redis).position == Position{5, 400});
  state.leader = state.node;
  CHECK(reply_about(state, redis).position == Position{});
}

TEST_CASE_METHOD(Member, "I5: the file of an unfinished restore counts as empty") {
  redis.forgets_offset = true;
  state.restoring = GENERATE(false, true);
  CHECK(promise().empty == state.restoring);
  CHECK(reply_about(state, redis).unplaced == !state.restoring);
}

}  // namespace azimuth::loaded_data_test
