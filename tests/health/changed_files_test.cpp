// Tests which restarts count as a change of Redis's files, and what follows from that.
#include "health/merge/changed_files.h"

#include <format>

#include "health/leadership/consensus/report.h"
#include "health/merge/split.h"
#include "health/redis/parked.h"
#include "tests/catch.h"

namespace azimuth::changed_files_test {
namespace {

// A replica that is in sync, with 10 keys and an AOF of 5000 bytes.
struct Member {
  Member() {
    state.node = "b2";
    state.leader = "a1";
    state.adopted = true;
    state.accepted = 5;
    state.electorate = {5, 3, {"a1", "b2", "c3"}};
    state.forks = {{5, "r5", 0}};
    state.intact_run_id = "first";
    state.members.checkpoints_from = {5, 0};
    redis.alive = redis.link_up = redis.forgets_offset = true;
    redis.empty = false;
    redis.run_id = "first";
    redis.replid = "r5";
    redis.offset = 900;
    redis.done = OrderKind::kFollow;
    set_checkpoint(800);
    poll();
  }

  void set_checkpoint(std::uint64_t at) { redis.checkpoints = {{0, {5, at}, "r5", at}}; }
  InfoFields info() const {
    return InfoFields(std::format(
        "run_id:{}\r\naof_current_size:{}\r\nmaster_repl_offset:{}\r\n{}db0:keys={},expires=0\r\n",
        redis.run_id, aof_bytes, redis.offset, more_info, keys));
  }
  bool poll(std::string_view more = {}) {
    more_info = more;
    redis.asked.at = redis.asked.at + milliseconds(100);
    files.on_redis(state, redis, info());
    return redis.files_changed = files.changed();
  }
  void kill_node() { files = merge::ChangedFiles(files.record()); }
  void stop_node() {
    files.on_stop(redis, info());
    kill_node();
  }
  void restart_redis() {
    redis.run_id += "+";
    redis.replid = "own";
    redis.offset = 0;
    redis.master = true;
    redis.link_up = false;
    redis.done = OrderKind::kFence;
  }
  void load_snapshot(std::int64_t offset) {
    restart_redis();
    redis.replid2 = "r5";
    redis.offset = static_cast<std::uint64_t>(offset);
    redis.second_offset = offset + 1;
  }
  std::optional<merge::Split> unshared() const {
    return merge::find_unshared(state.forks, redis, state, {}, {state.forks, {}});
  }

  GroupState state;
  LocalRedis redis;
  std::uint64_t keys = 10, aof_bytes = 5000;
  std::string more_info;
  merge::ChangedFiles files{""};
};

}  // namespace

TEST_CASE_METHOD(Member, "changed files: a shorter AOF is kept, whether or not the node stopped") {
  if (GENERATE(false, true)) stop_node();
  restart_redis();
  aof_bytes -= 18;
  REQUIRE(poll());
  const merge::Split split = unshared().value_or(merge::Split{});
  CHECK(split.evidence == merge::Evidence::kUnplaced);
  CHECK(split.id().starts_with(merge::kChangedPrefix));
  redis.empty = true;
  CHECK_FALSE(unshared());
}

TEST_CASE_METHOD(Member, "changed files: the writes since the last poll count at a stop") {
  aof_bytes += 100;
  stop_node();
  restart_redis();
  aof_bytes -= 18;
  CHECK(poll());
}

TEST_CASE_METHOD(Member, "changed files: a deep cut shows after a start without a sync") {
  restart_redis();
  REQUIRE_FALSE(poll());
  stop_node();
  restart_redis();
  aof_bytes = 500;
  set_checkpoint(100);
  CHECK(poll());
}

TEST_CASE_METHOD(Member, "changed files: keys that are back show through later writes") {
  stop_node();
  restart_redis();
  aof_bytes += 300;
  const bool is_repaired = GENERATE(false, true);
  keys += is_repaired ? 1000 : 25;
  CHECK(poll() == is_repaired);
}

TEST_CASE_METHOD(Member, "changed files: an older but larger AOF shows after an orderly stop") {
  const bool stops = GENERATE(false, true);
  if (stops) stop_node();
  restart_redis();
  aof_bytes = 90'000;
  set_checkpoint(100);
  CHECK(poll() == stops);
}

TEST_CASE_METHOD(Member, "changed files: a smaller AOF of the same data is no change") {
  if (GENERATE(false, true)) stop_node();
  restart_redis();
  aof_bytes = 300;
  const bool has_commands = GENERATE(false, true), is_older = GENERATE(false, true);
  if (is_older) set_checkpoint(100);
  keys = GENERATE(9U, 10U, 11U);
  CHECK(poll(std::format("rdb_changes_since_last_save:{}\r\n", has_commands ? 7 : 0)) ==
        (has_commands || is_older || keys == 11));
}

TEST_CASE_METHOD(Member, "changed files: only a current record shows that an AOF was shortened") {
  files.on_stop(redis, info());
  CHECK(files.has_seen_more_than(4999, state));
  CHECK_FALSE(files.has_seen_more_than(5000, state));
  state.intact_run_id = "under the earlier release";
  CHECK_FALSE(files.has_seen_more_than(4999, state));
}

TEST_CASE_METHOD(Member, "changed files: ordinary restarts keep nothing") {
  SECTION("the same file") {
    stop_node();
    restart_redis();
  }
  SECTION("a power cut, which leaves no record, even after an earlier orderly stop") {
    stop_node();
    poll();
    kill_node();
    restart_redis();
    aof_bytes = 4000;
    set_checkpoint(700);
  }
  SECTION("a rewrite that was running") {
    poll("aof_rewrite_in_progress:1\r\n");
    stop_node();
    restart_redis();
    aof_bytes = 300;
  }
  SECTION("a rewrite between the last poll and a crash") {
    restart_redis();
    aof_bytes = 2500;
    set_checkpoint(950);
  }
  SECTION("a rewrite in the same process, while the node was stopped") {
    stop_node();
    aof_bytes = 300;
  }
  SECTION("a crash with deletions in the buffer") {
    keys = 2;
    poll("aof_buffer_length:200\r\n");
    restart_redis();
    keys = 10;
  }
  SECTION("a crash during a full copy") {
    redis.loading = true;
    poll();
    redis.loading = false;
    restart_redis();
    aof_bytes = 300;
  }
  SECTION("a parked start, and a second one from the rewritten AOF") {
    stop_node();
    restart_redis();
    redis.primary = kParkedPrimary;
    aof_bytes = 300;
    CHECK_FALSE(poll());
    stop_node();
    restart_redis();
    redis.primary.clear();
  }
  SECTION("an earlier release has run the member since the record was made") {
    stop_node();
    state.intact_run_id = "under the earlier release";
    restart_redis();
    aof_bytes = 300;
  }
  SECTION("a damaged record") {
    files.on_stop(redis, info());
    files = merge::ChangedFiles(files.record().substr(0, 40));
    restart_redis();
    aof_bytes = 300;
  }
  CHECK_FALSE(poll());
  CHECK(files.record().empty());
}

TEST_CASE_METHOD(Member, "changed files: an older snapshot counts if it has more keys") {
  aof_bytes = 0;
  poll();
  const bool stops = GENERATE(false, true), is_older = GENERATE(false, true);
  if (GENERATE(false, true)) {  // Redis ends while its node still runs
    redis.alive = false;
    poll();
  }
  if (stops) stop_node();
  redis.alive = true;
  load_snapshot(is_older ? 100 : 900);
  keys = GENERATE(10U, 11U);
  CHECK(poll() == (stops && is_older && keys == 11));
}

TEST_CASE_METHOD(Member, "changed files: the change is remembered until Redis follows or leads") {
  stop_node();
  kill_node();  // before Redis has loaded
  restart_redis();
  aof_bytes = 4000;
  REQUIRE(poll());
  kill_node();
  restart_redis();
  CHECK(poll());
  stop_node();
  restart_redis();
  CHECK(poll());
  redis.done = GENERATE(OrderKind::kFollow, OrderKind::kLead);
  CHECK_FALSE(poll());
  CHECK(files.record().empty());
}

TEST_CASE_METHOD(Member, "changed files: a leader's shortened AOF is not taken on trust") {
  state.leader = state.node;
  state.rested = state.accepted;
  state.members.checkpoints_from = kNoLimit;
  redis.checkpoints.clear();
  stop_node();
  restart_redis();
  const bool is_cut = GENERATE(false, true);
  if (is_cut) aof_bytes = 4000;
  poll();
  CHECK(promise_about(state, redis, true).rested == !is_cut);
  CHECK(merge::origin_of(6, state.forks, redis, state).rested == !is_cut);
}

}  // namespace azimuth::changed_files_test
