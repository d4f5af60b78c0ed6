// Tests the merge of a former primary's unreplicated writes (its tail) in cases that real servers
// seldom produce: unusual replication histories, streams without a SELECT, and races (I5, I10).
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/limits.h"
#include "conf/split_epoch.h"
#include "health/merge/aof_tail.h"
#include "health/merge/job_queues.h"
#include "health/merge/news.h"
#include "health/merge/rules.h"
#include "health/merge/split.h"
#include "health/redis/parked.h"
#include "router/command_table.h"
#include "tests/catch.h"

namespace azimuth::merge::merge_test {
namespace {

using Stream = std::initializer_list<Words>;
using Commands = std::vector<Command>;

// Returns the summary of what `stream` does to the key "k" in database 0.
Touch touch_of(Touches touches, Stream stream, Timestamp timestamp) {
  touches.track(0, "k");
  for (const Words& words : stream) touches.add(words, 1, timestamp);
  return touches.track(0, "k");
}

Touch winner_after(Stream stream) { return touch_of(Touches::of_winner("id"), stream, kLatest); }

Change change_after(Stream stream, Kind type, const std::vector<Reply>& values) {
  const Touch touch = touch_of(Touches::of_loser(0), stream, 3);
  Change change = begin_change(0, "k", touch, type);
  REQUIRE(value_reads(change, touch).size() == values.size());
  add_values(change, touch, values);
  return change;
}

Present present_as(Kind type) { return {type, 0, 1000, {}, false}; }

LocalRedis master(const char* replid, std::uint64_t offset, const char* replid2 = "",
                  std::int64_t second_offset = -1) {
  LocalRedis redis;
  redis.master = true;
  redis.empty = false;
  redis.replid = replid;
  redis.offset = offset;
  redis.replid2 = replid2;
  redis.second_offset = second_offset;
  return redis;
}

TEST_CASE("merge: only a former primary past the fork has a split") {
  const std::vector<Fork> forks = {{1, "a", 0}, {3, "c", 100}};
  const auto id_of = [&](const LocalRedis& redis, const Fork& led) {
    const Reign reign = led.epoch == 0 ? Reign{} : Reign{{forks[0], led}, led.epoch};
    const auto split = find_split(forks, redis, reign);
    return split ? split->id() : "none";
  };
  CHECK(id_of(master("a", 101), {}) == "a-100");
  CHECK(id_of(master("a", 100), forks[0]) == "none");
  CHECK(id_of(master("c", 900), forks[0]) == "none");
  CHECK(id_of(master("foreign", 900), {}) == "none");
  CHECK(id_of(master("restarted", 900, "a", 151), forks[0]) == "a-100");
  CHECK(id_of(master("restarted", 900, "a", 101), forks[0]) == "none");
  CHECK(id_of(master("restarted", 900, "a", 151), {}) == "none");
  // This Redis led epoch 2, which is not in the cluster's history. It merges only its own writes,
  // from offset 120. The unreplicated writes from 100 to 120 are left for epoch 1's primary to
  // merge.
  CHECK(id_of(master("b", 900, "a", 121), {2, "b", 120}) == "b-120");
}

LocalRedis replica(const char* replid, std::uint64_t offset) {
  LocalRedis redis = master(replid, offset);
  redis.master = false;
  return redis;
}

Checkpoint checkpoint_at(const std::string& replid, std::uint64_t offset) {
  return {0, {replid == "b" ? 2U : 1U, offset}, replid, offset};
}

std::string as_library(const std::string& replid, std::uint64_t offset) {
  return encode(load_checkpoint_library(to_text(checkpoint_at(replid, offset))));
}

std::string as_key(const std::string& replid, std::uint64_t offset) {
  return encode({"SELECT", "15"}) +
         encode(set_checkpoint_key(to_text(checkpoint_at(replid, offset))));
}

LocalRedis from_aof(const char* replid, std::uint64_t checkpoint) {
  LocalRedis redis = master("restarted", 0);
  redis.forgets_offset = true;
  if (checkpoint != 0) redis.checkpoints = {checkpoint_at(replid, checkpoint)};
  return redis;
}

LocalRedis from_snapshot(const char* replid, std::uint64_t checkpoint, std::uint64_t end) {
  LocalRedis redis = master("restarted", end, replid, static_cast<std::int64_t>(end + 1));
  redis.checkpoints = {checkpoint_at(replid, checkpoint)};
  return redis;
}

// Returns which data a member saves before it replicates from the new primary: "nothing", "all" (a
// snapshot) or "tail" (its unreplicated writes). If the member holds writes copied from another
// primary, returns three offsets instead: the start and the end of those writes, and the end of the
// member's own replication stream.
std::string kept(const std::vector<Fork>& forks, const LocalRedis& redis, const Past& past,
                 const Reign& reign = {}, Position checkpoints_from = {1, 0}) {
  GroupState state;
  state.members.checkpoints_from = checkpoints_from;
  if (redis.replid == "restarted") state.intact_run_id = "the process before";
  const Past stored = past_from(to_text(past)).value_or(Past{});
  const auto split = find_unshared(forks, redis, state, reign, stored);
  if (!split) return "nothing";
  if (split->evidence != Evidence::kCopied)
    return split->evidence == Evidence::kUnplaced ? "all" : "tail";
  return std::to_string(split->fork) + " " + std::to_string(split->begin) + " " +
         std::to_string(split->end);
}

TEST_CASE("merge: a member keeps what it is known to hold beyond the fork") {
  const std::vector<Fork> forks = {{1, "a", 0}, {3, "c", 100}};
  const Past past{{{1, "a", 0}, {2, "b", 90}}, {}, {}};
  CHECK(kept(forks, replica("a", 100), past) == "nothing");
  // The replica is 14 bytes past offset 100, where the histories branch. That is just the size of a
  // PING, so there is no write to save.
  CHECK(kept(forks, replica("a", 114), past) == "nothing");
  CHECK(kept(forks, replica("c", 900), past) == "nothing");
  CHECK(kept(forks, replica("a", 150), past) == "100 150 150");
  CHECK(kept(forks, master("promoted", 150, "a", 151), past) == "100 150 150");
  // The replication id "b" belongs to epoch 2, which the cluster's history lacks. So all its writes
  // are saved, from its start at offset 90.
  CHECK(kept(forks, replica("b", 150), past) == "90 150 150");
  CHECK(kept(forks, master("restarted", 80, "a", 81), past) == "nothing");
  CHECK(kept(forks, master("written", 200, "a", 81), past) == "80 80 200");
  CHECK(kept(forks, master("written", 200, "c", 151), {}) == "150 150 200");
  CHECK(kept(forks, from_aof("a", 100), past) == "nothing");
  CHECK(kept(forks, from_aof("a", 150), past) == "100 150 150");

  LocalRedis another_clusters = from_aof("other", 50);
  another_clusters.checkpoints[0].founding = 7;
  CHECK(kept(forks, another_clusters, past) == "all");

  LocalRedis foreign = master("foreign", 0);
  CHECK(kept(forks, foreign, past) == "all");
  CHECK(kept(forks, master("foreign", 50, "other", 51), past) == "all");
  CHECK(kept(forks, replica("source", 900), {}) == "nothing");
  foreign.release.major = 6;
  CHECK(kept(forks, foreign, past) == "nothing");
  CHECK(kept(forks, foreign, {}) == "all");

  Reign reign{{forks[0]}, 1};
  CHECK(kept(forks, master("a", 150), past, reign) == "tail");
  CHECK(kept(forks, replica("a", 150), past, reign) == "100 150 150");
  reign.saved = 150;
  CHECK(kept(forks, replica("a", 180), past, reign) == "nothing");
}

TEST_CASE("merge: an AOF without a checkpoint is kept if the cluster has left its history") {
  const Past past{{{1, "a", 0}, {2, "b", 90}}, {}, {}};
  LocalRedis redis = from_aof("", 0);
  redis.master = GENERATE(true, false);
  CHECK(kept(past.history, redis, past) == "nothing");
  CHECK(kept({{1, "a", 0}, {2, "b", 90}, {3, "c", 100}}, redis, past) == "all");
  CHECK(kept({{1, "a", 0}, {3, "c", 100}}, redis, past) == "all");
}

TEST_CASE("merge: a snapshot that was saved under an id of its own is still judged") {
  const std::vector<Fork> forks = {{1, "a", 0}, {3, "c", 100}};
  const Past past{{forks[0]}, {}, {}};
  const auto parked_at = [](std::uint64_t checkpoint, std::uint64_t end) {
    LocalRedis redis = replica("its own", end);
    redis.primary = kParkedPrimary;
    redis.checkpoints = {checkpoint_at("a", checkpoint)};
    return redis;
  };
  CHECK(kept(forks, parked_at(50, 100), past) == "nothing");
  CHECK(kept(forks, parked_at(150, 200), past) == "100 200 200");
  CHECK(kept(forks, parked_at(50, 100), past, {}, kNoLimit) == "all");
  LocalRedis promoted = master("promoted", 150, "its own", 151);
  promoted.checkpoints = {checkpoint_at("a", 50)};
  CHECK(kept(forks, promoted, past) == "100 150 150");
}

TEST_CASE("merge: beside a new table, a member keeps more than the winner is known to have held") {
  const std::vector<Fork> forks = {{5, "new", 0}};
  Past past{{{1, "a", 0}, {2, "b", 90}}, {}, {}};
  const Reign reign{past.history, 2};
  // The replica may only have missed so many elections that `forks` no longer lists its epoch. That
  // alone is no reason to save its data.
  CHECK(kept(forks, replica("b", 900), past) == "nothing");
  CHECK(kept(forks, master("b", 900), past, reign) == "all");

  const LocalRedis winner = from_aof("b", 200);
  past.origin = origin_of(5, past.history, winner, {});
  CHECK(kept(forks, replica("a", 80), past) == "nothing");
  CHECK(kept(forks, replica("b", 200), past) == "nothing");
  CHECK(kept(forks, replica("b", 250), past) == "all");
  CHECK(kept(forks, master("promoted", 250, "b", 251), past) == "all");
  CHECK(kept(forks, from_snapshot("b", 200, 900), past) == "nothing");
  CHECK(kept(forks, from_snapshot("b", 250, 900), past) == "all");
  CHECK(kept(forks, from_snapshot("b", 200, 900), past, reign) == "all");
  CHECK(kept(forks, from_aof("b", 200), past) == "nothing");
  CHECK(kept(forks, from_aof("b", 201), past) == "all");
  CHECK(kept(forks, from_aof("b", 100), past, reign) == "nothing");
  CHECK(kept(forks, from_aof("b", 200), past, reign) == "all");
  CHECK(kept(forks, from_aof("", 0), past, reign) == "all");
  // Here checkpoints are guaranteed only from epoch 5 on. The file may therefore hold any number of
  // writes after its checkpoint from epoch 2, so all data is saved.
  CHECK(kept(forks, from_aof("b", 100), past, reign, {5, 0}) == "all");
  CHECK(kept(forks, from_aof("b", 100), past, {}, {5, 0}) == "all");
  CHECK(kept(forks, from_snapshot("b", 200, 900), past, {}, {5, 0}) == "all");
  CHECK(kept(forks, master("restarted", 80, "a", 81), past, reign) == "nothing");

  GroupState state;
  state.rested = 2;
  past.origin = origin_of(5, past.history, winner, state);
  CHECK(kept(forks, replica("b", 900), past) == "nothing");
  past.origin = origin_of(5, past.history, master("its file is lost", 0), state);
  CHECK(kept(forks, replica("b", 900), past) == "all");

  state.members.checkpoints_from = {1, 0};
  past.origin = origin_of(5, past.history, winner, state);
  CHECK(kept(forks, from_aof("", 0), past, {}, {5, 0}) == "nothing");
  // The winner's AOF came from an orderly stop, but its checkpoint (200) is older than this
  // member's (300). So this member still saves all its data.
  CHECK(kept(forks, from_aof("b", 300), past) == "all");

  // The winner's checkpoint is stale, so its file is older than its orderly stop.
  state.members.checkpoints_from = {2, 250};
  past.origin = origin_of(5, past.history, winner, state);
  CHECK(kept(forks, from_aof("b", 200), past, {}, {2, 250}) == "all");

  state.restoring = true;
  past.origin = origin_of(5, past.history, winner, state);
  CHECK(kept(forks, replica("b", 900), past) == "nothing");
  CHECK(kept(forks, master("b", 900), past, reign) == "nothing");
}

TEST_CASE("merge: a snapshot that is ahead by only a checkpoint has no tail") {
  const std::vector<Fork> forks = {{1, "a", 0}, {3, "c", 100}};
  const Past past{{forks[0]}, {}};
  for (const std::size_t bytes : {as_library("a", 100).size(), as_key("a", 100).size()}) {
    for (const Reign& reign : {Reign{}, Reign{{forks[0]}, 1}}) {
      CHECK(kept(forks, from_snapshot("a", 100, 100 + bytes), past, reign) == "nothing");
      CHECK(kept(forks, from_snapshot("a", 100, 114 + bytes), past, reign) == "nothing");
      CHECK(kept(forks, from_snapshot("a", 100, 127 + bytes), past, reign) != "nothing");
      CHECK(kept(forks, from_snapshot("a", 127, 127 + bytes), past, reign) != "nothing");
    }
  }
}

bool has_no_tail(const AofEnd& file, std::uint64_t fork) {
  const std::optional<AofTail> tail = find_aof_tail(file, fork, std::nullopt);
  return tail && tail->commands.empty();
}

TEST_CASE("merge: checkpoints show where the writes of a former primary's AOF end") {
  const std::string id(40, 'f'), write = encode({"INCR", "n"});
  const std::string first = as_library(id, 1000);
  const std::uint64_t idle = 1000 + first.size(), written = idle + write.size();
  const auto ends = [&](const std::string& bytes, std::uint64_t checkpoint, std::uint64_t fork) {
    return has_no_tail({checkpoint_at(id, checkpoint), bytes}, fork);
  };
  CHECK(ends("t of a value\r\n" + first, 1000, idle));
  CHECK(ends(as_key(id, 1000), 1000, 9000));
  CHECK(ends(as_library(id, 500).substr(9) + first, 1000, idle));
  CHECK_FALSE(ends(first + write, 1000, idle));
  // Pub/sub messages advance the replication offset but are not in the AOF. So the write's real
  // offset may be higher than the file suggests, and may lie beyond the fork.
  CHECK_FALSE(ends(first + write, 1000, written));
  CHECK_FALSE(ends(first + write, 1000, written + 50));
  CHECK(ends(first + write + as_library(id, written), written, written));
  // The second write ran after azimuth had read the offset for the checkpoint, but before the
  // checkpoint was stored. So that write lies beyond the checkpoint's offset.
  CHECK_FALSE(ends(first + write + write + as_library(id, written), written, written));
  // These bytes lack the expected checkpoint at offset 2000, so they come from another file.
  CHECK_FALSE(ends(first, 2000, 9000));
  // Timestamps are only in the file. They neither hide a write, nor count towards the offset.
  CHECK_FALSE(ends(first + "#TS:1\r\n" + write, 1000, idle));
  CHECK(ends(first + "#TS:1\r\n" + write + as_library(id, written), written, written));
  CHECK_FALSE(ends("", 1000, idle));

  AofEnd seen{.checkpoint = checkpoint_at(id, 1000), .last_seen = idle};
  CHECK(has_no_tail(seen, idle));
  CHECK_FALSE(has_no_tail(seen, idle - 1));
  const std::string unsent = first + write;
  seen.bytes = unsent;
  CHECK_FALSE(has_no_tail(seen, idle));
  seen.expiries = 1;
  CHECK_FALSE(has_no_tail(seen, idle));
  const std::string expired = first + encode({"SELECT", "0"}) + encode({"DEL", "brief"});
  seen.bytes = expired;
  CHECK(has_no_tail(seen, idle));
}

TEST_CASE("merge: merge.past has the fields of release 0.4.0") {
  const auto text = [](const char* second, const char* offset, const char* aof_bytes) {
    return encode({"past", "5", "b", "2", "200", "2", second, *offset == '0' ? "" : "c", offset,
                   aof_bytes, "0", "5", "c", "0"});
  };
  const auto rewritten = [](const std::string& old) {
    return to_text(past_from(old).value_or(Past{}));
  };
  CHECK(rewritten(text("300", "400", "9000")) == text("200", "0", "0"));
  CHECK(rewritten(text("-1", "400", "0")) == text("-1", "400", "0"));
}

TEST_CASE("merge: a checkpoint is no write") {
  const std::string text = to_text(checkpoint_at("a", 100));
  Touches tail = Touches::of_loser(0);
  for (const Command& command :
       Commands{load_checkpoint_library(text), set_checkpoint_key(text), {"DEL", kCheckpointKey}}) {
    tail.add({command.begin(), command.end()}, 1, 3);
  }
  CHECK(tail.databases().empty());
  CHECK(tail.skipped().empty());
  tail.add({"FUNCTION", "LOAD", "#!lua name=own\n"}, 2, 3);
  CHECK(tail.skipped().size() == 1);
}

TEST_CASE("merge: each write has one keeper") {
  const std::vector<Fork> side = {{1, "a", 0}, {2, "b", 120}},
                          winner = {{1, "a", 0}, {9, "c", 100}};
  Custody custody({});
  const auto begin_while_first_has = [&](std::string_view replid) {
    custody.observe(side, "second",
                    [&](const std::string& id) { return id == "first" ? replid : "b"; });
    custody.on_lead(side);
    const Reign stored = reign_from(to_text(custody.reign())).value_or(Reign{});
    return find_split(winner, master("b", 900), stored).value_or(Split{}).begin;
  };
  custody.observe({side[0]}, "first", [](const std::string&) { return "a"; });
  CHECK(begin_while_first_has("a") == 120);
  CHECK(begin_while_first_has("") == 120);
  CHECK(begin_while_first_has("b") == 100);
  custody.on_saved(500);
  CHECK(begin_while_first_has("b") == 100);
  custody.on_lead({{10, "b", 500}});
  CHECK(find_split(winner, master("b", 900), custody.reign()).value_or(Split{}).begin == 500);
  CHECK_FALSE(reign_from(to_text(custody.reign()).substr(1)).has_value());
}

TEST_CASE("merge: a saved tail is not inherited when its Redis leads under a new lineage") {
  const std::vector<Fork> winner = {{1, "a", 0}, {9, "c", 100}};
  Custody custody({});
  custody.on_lead({{1, "a", 0}, {2, "b", 120}});
  custody.on_saved(500);
  custody.on_lead({{1, "a", 0}, {2, "b", 120}, {10, "d", 520}});
  const Split split = find_split(winner, master("d", 900), custody.reign()).value_or(Split{});
  CHECK(split.inherited_from() == 500);
  CHECK(split.begin == 520);
}

TEST_CASE("merge: a replica that is cut off again does not keep what its old primary merges") {
  constexpr std::uint64_t kFirstSide = kFirstSplitEpoch, kSecondSide = 2 * kFirstSplitEpoch;
  const Fork shared{5, "r", 0};
  const std::vector<Fork> winner = {shared, {kFirstSide + 1, "w", 100}},
                          alone = {shared, {kSecondSide, "u", 500}};
  Custody custody({});
  const auto see = [&](const std::vector<Fork>& forks, const char* leader, const char* at_primary) {
    custody.observe(forks, leader, [&](const std::string& id) -> std::string_view {
      return id == "primary" ? at_primary : "";
    });
  };
  see({shared}, "primary", "r");
  SECTION("the primary has led their side") {
    see({shared, {kFirstSide, "r", 130}}, "primary", "r");
    see(winner, "winner", "r");
    see(alone, "replica", "r");
  }
  SECTION("it has followed the winner") {
    see(winner, "winner", "w");
    see(alone, "replica", "w");
  }
  SECTION("it follows this replica, but may have saved its tail before") {
    see(winner, "winner", "r");
    see(alone, "replica", "u");
  }
  custody.on_lead(alone);
  CHECK(find_split(winner, master("u", 900), custody.reign()).value_or(Split{}).begin == 500);
}

TEST_CASE("merge: a primary that has only inherited writes has a split, until they are filed") {
  const std::vector<Fork> winner = {{1, "a", 0}, {3, "c", 100}};
  Reign reign{{{1, "a", 0}, {2, "b", 120}}, 2};
  CHECK(find_split(winner, master("b", 120), reign).value_or(Split{}).inherits());
  reign.saved_before = 120;
  CHECK_FALSE(find_split(winner, master("b", 120), reign));
}

TEST_CASE("merge: a saved tail is merged only into a history that lacks all of it") {
  const Split split{1, "a", 100, 200, "a", 100};
  CHECK(fork_in({{1, "a", 0}, {2, "b", 100}, {3, "c", 500}}, split) == 100);
  CHECK(fork_in({{1, "a", 0}, {3, "c", 80}}, split) == 80);
  CHECK(is_included(split, {{1, "a", 0}, {3, "a", 200}}));
  for (const std::vector<Fork>& forks :
       {std::vector<Fork>{{1, "a", 0}, {3, "c", 150}}, std::vector<Fork>{{1, "x", 0}}}) {
    CHECK_FALSE(fork_in(forks, split));
    CHECK_FALSE(is_included(split, forks));
  }
}

TEST_CASE("merge: a restarted Redis is believed only if its file is known to be past the fork") {
  const auto evidence = [](LocalRedis redis, const std::optional<Checkpoint>& checkpoint) {
    if (checkpoint) redis.checkpoints = {*checkpoint};
    return find_split({{1, "a", 0}, {3, "c", 100}}, redis, {{{1, "a", 0}}, 1})
        .value_or(Split{})
        .evidence;
  };
  CHECK(evidence(master("new", 0), checkpoint_at("a", 115)) == Evidence::kLog);
  // The checkpoint is 14 bytes past the fork at offset 100. That is just the size of a PING, so it
  // proves no write.
  CHECK(evidence(master("new", 0), checkpoint_at("a", 114)) == Evidence::kNone);
  CHECK(evidence(master("new", 0), checkpoint_at("a", 100)) == Evidence::kNone);
  CHECK(evidence(master("new", 0), checkpoint_at("older", 900)) == Evidence::kNone);
  CHECK(evidence(master("new", 0), std::nullopt) == Evidence::kNone);
  CHECK(evidence(master("new", 900, "foreign", 901), checkpoint_at("a", 115)) == Evidence::kNone);
}

TEST_CASE("merge: an empty Redis has a tail only in an AOF with a checkpoint of its last term") {
  const auto has_split = [](bool has_aof, const std::vector<Checkpoint>& checkpoints) {
    LocalRedis redis = master("new", 0);
    redis.empty = true;
    redis.forgets_offset = redis.has_appended = has_aof;
    redis.checkpoints = checkpoints;
    return find_split({{1, "a", 0}, {3, "c", 100}}, redis, {{{1, "a", 0}}, 1}).has_value();
  };
  CHECK(has_split(true, {checkpoint_at("a", 100)}));
  CHECK_FALSE(has_split(true, {checkpoint_at("older", 900)}));
  CHECK_FALSE(has_split(true, {}));
  CHECK_FALSE(has_split(false, {checkpoint_at("a", 100)}));
}

void read_mark(Timeline& timeline, std::string_view requests) {
  for (Words words; !requests.empty(); timeline.add(words)) {
    requests.remove_prefix(parse_command(requests, words));
  }
}

TEST_CASE("merge: marks give each write its time") {
  ClockRecordWriter writer(100);
  Timeline timeline;
  writer.on_written(150, {}, 1000);
  writer.on_written(170, {}, 1000);
  writer.on_written(200, {}, 1007);
  read_mark(timeline, writer.take(1020));
  writer.on_written(900, {}, 5000);
  writer.on_written(950, {}, 4000);  // the clock was set back
  read_mark(timeline, writer.take(4001));
  timeline.add({"SET", kClockKey, "2000 99999999999999999999"});
  CHECK(timeline.at(100, 3) == 3);
  CHECK(timeline.at(101, 3) == timestamp_at(1000));
  CHECK(timeline.at(170, 3) == timestamp_at(1000));
  CHECK(timeline.at(200, 3) == timestamp_at(1007));
  CHECK(timeline.at(201, 3) == timestamp_at(5000));
  CHECK(timeline.at(3000, 3) == timestamp_at(5000));
  CHECK(timeline.end() == 950);
}

TEST_CASE("merge: only floors of the merged history come back, and only into one that has it") {
  const MergedTails tails = {{{{1, 0}, {5, 120}}, {6, 400}}};
  const auto recovered = [&](Position floor, const std::vector<EpochStart>& starts) {
    return recover(floor, tails, starts) != nullptr ? floor : Position{};
  };
  const std::vector<EpochStart> starts = {{1, 0}, {6, 100}};
  CHECK(recovered({1, 120}, starts) == Position{6, 400});
  CHECK(recovered({5, kUnplaced}, starts) == Position{6, 400});
  CHECK(recovered({1, 121}, starts) == Position{});
  CHECK(recovered({4, 110}, starts) == Position{});
  CHECK(recovered({5, 130}, {{6, 100}, {7, 400}}) == Position{7, 400});
  CHECK(recovered({5, 130}, {{6, 100}, {7, 399}}) == Position{});
}

TEST_CASE("merge: the news fits a datagram, and names the superseded keys for a while") {
  const Position far{999'999'999'999, 999'999'999'999'999'999};
  MergedTail tail{std::vector<EpochStart>(News::kEpochsMax, far), far};
  int mistaken = 0;
  for (int i = 0; i < 500; ++i) tail.superseded.add("key:" + std::to_string(i));
  for (int i = 500; i < 10'500; ++i)
    mistaken += tail.superseded.may_have("key:" + std::to_string(i)) ? 1 : 0;
  CHECK(mistaken < 100);

  News here, there;
  here.on_merged({}, tail);
  const std::string message = here.on_tick({});
  CHECK(message.size() + kDatagramSealBytes + kNameBytesMax + 2 <= kDatagramBytesMax);
  CHECK(here.on_tick({}).empty());
  there.on_message({}, message.substr(0, message.size() - 1));
  CHECK(there.tails() == nullptr);
  there.on_message({}, message);
  there.on_message({}, message);
  REQUIRE(*there.tails() == MergedTails{tail});
  CHECK(there.tails()->front().superseded.may_have("key:7"));
  there.on_tick(Instant{} + News::kWatchFor);
  CHECK_FALSE(there.tails()->front().superseded.may_have("key:7"));
}

TEST_CASE("merge: neither a mark nor a checkpoint calls for another mark") {
  std::uint64_t end = 100;
  ClockRecordWriter writer(end);
  const auto is_news = [&](const std::string& bytes) {
    writer.on_written(end += bytes.size(), bytes, 1001);
    return writer.has_news();
  };
  CHECK(writer.has_news());
  CHECK_FALSE(is_news(as_library("a", 100) + writer.take(1000)));
  CHECK_FALSE(is_news(as_key("a", 300)));
  CHECK(is_news(as_key("a", 400) + encode({"INCR", "n"})));
  CHECK(is_news(as_key("a", 500)));
  CHECK_FALSE(is_news(writer.take(1002)));
  ++end;  // azimuth has missed a part of the replication stream
  CHECK(is_news(as_key("a", 600)));
}

TEST_CASE("merge: a later expiry on the loser leaves a key that the winner has renewed") {
  const Touch renewed =
      touch_of(Touches::of_winner("id"), {{"SELECT", "0"}, {"SET", "k", "v", "PXAT", "9000"}},
               timestamp_at(1));
  Change change = begin_change(
      0, "k", touch_of(Touches::of_loser(0), {{"DEL", "k"}}, timestamp_at(2)), Kind::kNone);
  const Present present = present_as(Kind::kString);
  CHECK(plan_merge(change, renewed, present, "m").commands == Commands{{"UNLINK", "k"}});
  change.maybe_expired = true;
  CHECK(plan_merge(change, renewed, present, "m").commands.empty());
}

TEST_CASE("merge: a field that was removed is not taken for a set's member of that name") {
  const auto after = [](Touches touches, Stream early, Stream late, std::int64_t ms) {
    touches.track(0, "k");
    touches.begin_in(0);
    for (const Words& words : early) touches.add(words, 1, timestamp_at(ms));
    return touch_of(touches, late, timestamp_at(9));
  };
  const Stream copied = {{"COPY", "other", "k"}}, emptied = {{"HDEL", "k", "a"}};
  const Reply members{{}, {{"a"}}};
  const auto plan_of = [&](const Touch& loser, Kind type, const Touch& winner, Kind theirs) {
    Change change = begin_change(0, "k", loser, type);
    add_values(change, loser, type == Kind::kNone ? std::vector<Reply>{} : std::vector{members});
    Present present = present_as(theirs);
    present.answers[{"SMEMBERS", "k"}] = theirs == Kind::kNone ? Reply{} : members;
    return plan_merge(change, winner, present, "m").commands;
  };
  const Touches loser = Touches::of_loser(0), winner = Touches::of_winner("id");
  const Touch a_set = after(winner, copied, {}, 5);
  CHECK(plan_of(after(loser, copied, emptied, 2), Kind::kNone, a_set, Kind::kSet).empty());
  CHECK(plan_of(after(loser, copied, emptied, 7), Kind::kNone, a_set, Kind::kSet) ==
        Commands{{"SREM", "k", "a"}});
  CHECK(plan_of(after(loser, copied, {}, 5), Kind::kSet, after(winner, copied, emptied, 2),
                Kind::kNone) == Commands{{"SADD", "k", "a"}});
}

TEST_CASE("merge: a SELECT inside a value is not taken for one") {
  const std::string lure = encode({"SET", "k", "x" + encode({"SELECT", "9"})});
  CHECK(last_selected(lure.substr(3) + encode({"select", "4"}) + lure) == 4);
  CHECK_FALSE(last_selected(lure.substr(3) + lure));
  Words words;
  for (std::size_t size = 0; size < lure.size(); ++size)
    CHECK(parse_command(lure.substr(0, size), words) == 0);
  CHECK(parse_command("*1\r\n$-1\r\n", words) == kMalformed);
}

TEST_CASE("merge: what is not understood on the winner protects its keys") {
  const Change change = change_after({{"SET", "k", "old"}}, Kind::kString, {{"old"}});
  const auto verdict = [&](Stream stream) {
    return plan_merge(change, winner_after(stream), present_as(Kind::kString), "m").verdict;
  };
  CHECK(verdict({{"PING"}, {"SELECT", "1"}, {"SET", "k", "v"}}) == Verdict::kTaken);
  CHECK(verdict({{"SET", "k", "v"}}) == Verdict::kSuperseded);
  CHECK(verdict({{"SELECT", "0"}, {"MODULE.COPY", "from", "k"}}) == Verdict::kSuperseded);
  CHECK(verdict({{"SELECT", "0"}, {"LMOVE", "k"}}) == Verdict::kSuperseded);
  CHECK(verdict({{"SELECT", "1"}, {"COPY", "a", "k", "DB", "0"}}) == Verdict::kSuperseded);
  CHECK(verdict({{"SELECT", "1"}, {"SWAPDB", "0", "2"}}) == Verdict::kSuperseded);
}

TEST_CASE("merge: the server names the keys of a command that the table lacks") {
  const auto written = [](const Touches& touches, const Words& words) {
    return touch_of(touches, {{"SELECT", "0"}, words}, 3).unknown;
  };
  const KeysOf last_word = [](const Words& words) { return Command{std::string(words.back())}; };
  for (const Touches& side : {Touches::of_loser(0, last_word), Touches::of_winner("", last_word)}) {
    CHECK(written(side, {"MODULE.COPY", "from", "k"}));
    CHECK_FALSE(written(side, {"MODULE.COPY", "k", "to"}));
    CHECK_FALSE(written(side, {"VADD", "people", "VALUES", "1", "0", "k"}));
  }
}

TEST_CASE("merge: each write of the command table has a rule") {
  for (const CommandRow& row : all_commands()) {
    const std::string_view name = row.name.substr(0, row.name.find('|'));
    CAPTURE(row.name);
    CHECK((!has_flag(row, kWrite) || has_rule(name)));
  }
}

TEST_CASE("merge: a job is known by its own id, not by one among its arguments") {
  CHECK(job_id_of(R"({"args":[{"jid":"other"}],"class":"Mail","jid":"own","at":1})") == "own");
  CHECK(job_id_of(R"({"headers": {"task": "t"}, "properties": {"correlation_id": "own", )"
                  R"("delivery_tag": "d"}})") == "own");
  CHECK(job_id_of(R"({"event":"done","jid":"any"})").empty());
}

TEST_CASE("merge: a change that an earlier release has saved is merged key by key") {
  const Words record = {"0",  "k", "2", "0", "0", "0", "0",  "0",  "",  "3",
                        "3",  "0", "0", "0", "0", "0", "0",  "77", "2", "a",
                        "+1", "",  "0", "3", "2", "b", "+2", "",   "0", "3"};
  CHECK_FALSE(change_from(record));
  const Change change = change_from(record, 2).value_or(Change{});
  const Touch winner = winner_after({{"SELECT", "0"}, {"HSET", "k", "b", "w"}});
  CHECK(change.share.unit == 0);
  CHECK(plan_merge(change, winner, present_as(Kind::kHash), "m").commands ==
        Commands{{"HSET", "k", "a", "1"}});
}

TEST_CASE("merge: an increment is merged once, by its owner") {
  const Stream merged = {{"SELECT", "0"},      {"MULTI"}, {"SET", "azimuth:merge:id", "3"},
                         {"INCRBY", "k", "5"}, {"EXEC"},  {"INCR", "k"}};
  const Change change = change_after(merged, Kind::kString, {{"6"}});
  const Present present = present_as(Kind::kString);
  CHECK(plan_merge(change, {}, present, "m").commands == Commands{{"INCRBY", "k", "1"}});
  CHECK(winner_after(merged).merged);
}

TEST_CASE("merge: an element is merged once, by its owner") {
  const auto list_of = [](std::initializer_list<const char*> elements) {
    Reply list;
    for (const char* element : elements) list.elements.push_back({element});
    return list;
  };
  const Change change = change_after(
      {{"RPUSH", "k", "own"},
       {"MULTI"},
       {"SET", "azimuth:merge:id", "2"},
       {"LPUSH", "k", "left"},
       {"RPUSH", "k", "right", "same"},
       {"EXEC"},
       {"RPUSH", "k", "same"}},
      Kind::kList,
      {{"6"}, list_of({"left", "shared"}), list_of({"shared", "own", "right", "same", "same"})});
  CHECK(plan_merge(change, {}, present_as(Kind::kList), "m").commands ==
        Commands{{"RPUSH", "k", "own", "same"}});
}

TEST_CASE("merge: expiry and eviction take nothing from a key in use") {
  const Touch in_use = winner_after({{"SELECT", "0"}, {"HSET", "k", "f", "v"}});
  Change evicted = change_after({{"DEL", "k"}}, Kind::kNone, {});
  evicted.maybe_evicted = true;
  CHECK(plan_merge(evicted, in_use, present_as(Kind::kHash), "m").verdict == Verdict::kSuperseded);

  Change overdue = change_after({{"PEXPIREAT", "k", "999"}}, Kind::kHash, {});
  overdue.expires_ms = 999;
  CHECK(plan_merge(overdue, in_use, present_as(Kind::kHash), "m").commands.empty());

  const Change expired = change_after({{"INCR", "k"}}, Kind::kNone, {});
  CHECK(plan_merge(expired, {}, present_as(Kind::kNone), "m").verdict == Verdict::kUnchanged);
}

TEST_CASE("merge: what is overwritten in a busy key is guarded") {
  const Change change = change_after({{"HSET", "k", "f", "v"}, {"HINCRBY", "k", "n", "2"}},
                                     Kind::kHash, {{"v"}, {"2"}});
  Present present = present_as(Kind::kHash);
  present.busy = true;
  const Plan plan = plan_merge(change, {}, present, "m");
  CHECK_FALSE(plan.complete);
  CHECK(plan.guards == Commands{{"HGET", "k", "f"}});
}

}  // namespace
}  // namespace azimuth::merge::merge_test
