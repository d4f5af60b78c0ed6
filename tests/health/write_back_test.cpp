// Tests which lines of the conflict log need attention, and how they are written back (I10).
#include "health/merge/write_back.h"

#include "conf/text.h"
#include "health/merge/news.h"
#include "health/merge/rules.h"
#include "health/merge/split.h"
#include "health/merge/standing.h"
#include "tests/catch.h"

namespace azimuth::merge::write_back_test {
namespace {

// Merges the loser's write to the key "k" after the winner's, and judges the logged value.
LossStanding standing_after(const Words& ours, const Words& theirs, Kind type = Kind::kString,
                            const char* value = "1") {
  Touches loser = Touches::of_loser(0), winner = Touches::of_winner("id");
  winner.track(0, "k");
  loser.add(ours, 1, 3);
  winner.add({"SELECT", "0"}, 1, kLatest);
  winner.add(theirs, 2, kLatest);
  Change change = begin_change(0, "k", loser.track(0, "k"), type);
  add_values(change, loser.track(0, "k"), {Reply{value}});
  const Present present{theirs[0] == "DEL" ? Kind::kNone : type, 0, 1000, {}, false};
  const Plan plan = plan_merge(change, winner.track(0, "k"), present, "marker");
  REQUIRE(plan.losses.size() == 1);
  return standing_of(plan.losses[0]);
}

// Returns what is logged of a list that is not merged, and that holds `length` elements at the end.
std::vector<Loss> unmerged_list(const std::vector<Words>& commands, const char* length) {
  Touches loser = Touches::of_loser(0);
  for (const Words& words : commands) loser.add(words, 1, 3);
  Change change = begin_change(0, "k", loser.track(0, "k"), Kind::kList);
  add_values(change, loser.track(0, "k"), {Reply{length}, Reply{}, Reply{}});
  change.withheld = reason::kUnmerged;
  return losses_of(change, reason::kUnmerged);
}

TEST_CASE("conflicts: only a write that replaces the value ends the need for attention") {
  using enum LossStanding;
  CHECK(standing_after({"SET", "k", "1"}, {"SET", "k", "2"}) == kReplaced);
  CHECK(standing_after({"INCR", "k"}, {"SET", "k", "2"}) == kReplaced);
  CHECK(standing_after({"APPEND", "k", "1"}, {"APPEND", "k", "2"}) == kMissing);
  CHECK(standing_after({"SET", "k", "1"}, {"INCR", "k"}) == kMissing);
  const Words hset = {"HSET", "k", "f", "ann"};
  CHECK(standing_after(hset, {"HSET", "k", "f", "bob"}, Kind::kHash, "ann") == kReplaced);
  CHECK(standing_after(hset, {"HINCRBY", "k", "f", "2"}, Kind::kHash, "ann") == kMissing);
  CHECK(standing_of({{}, "of a later release"}) == kMissing);
}

TEST_CASE("conflicts: no write is called harmless or replaced by a guess") {
  using enum LossStanding;
  // Redis replicates an expiry as DEL, INCRBYFLOAT as SET, and HINCRBYFLOAT as HSET.
  CHECK(standing_after({"SET", "k", "1"}, {"DEL", "k"}) == kMissing);
  CHECK(standing_after({"PERSIST", "k"}, {"DEL", "k"}, Kind::kHash) == kMissing);
  CHECK(standing_after({"SET", "k", "1", "KEEPTTL"}, {"SET", "k", "2", "KEEPTTL"}) == kMissing);
  CHECK(standing_after({"HSET", "k", "f", "1.5"}, {"HSET", "k", "f", "2"}, Kind::kHash, "1.5") ==
        kMissing);
  CHECK(standing_of({{}, "quorum-listeners"}) == kMissing);
  CHECK(standing_of({{}, "unacknowledged"}) == kMissing);
}

TEST_CASE("conflicts: pops that are not merged leave a line, which is never applied") {
  const std::vector<Loss> losses = unmerged_list({{"LPOP", "k"}}, "4");
  REQUIRE(losses.size() == 1);
  CHECK(losses[0].write.kind == Kind::kPops);
  CHECK(standing_of(losses[0]) == LossStanding::kMissing);
  CHECK(restore_commands("k", losses[0]).empty());
  CHECK(unmerged_list({{"LPUSH", "k", "job"}, {"LPOP", "k"}}, "4").empty());
}

TEST_CASE("conflicts: an inherited write is settled only by a merge that held it") {
  Inheritance known{{{"id", {"a", 100, 300}}}, {{"other", 100, 300}}};
  CHECK(!known.is_merged("id", 200));
  const std::string text = to_text(MergedRanges{false, {{"a", 100, 200}}});
  const StreamRange told = merged_ranges_from(text).value_or(MergedRanges{}).ranges.at(0);
  CHECK(known.is_news(told));
  known.merged.push_back(told);
  CHECK(!known.is_news(told));
  CHECK(known.is_merged("id", 200));
  CHECK(!known.is_merged("id", 201));
  CHECK(!known.is_merged("unknown", 200));

  // The readers of the other merge datagrams, which older releases have too, ignore this one.
  News news;
  news.on_message({}, text);
  CHECK(!news.tails());
  CHECK(!past_from(text));
  CHECK(!merged_ranges_from(to_text(Past{})));
}

// Each key is named after its type at the primary, and the only existing field is "old". `earlier`
// holds the earlier entries of a dry run, and takes this one.
WriteBack plan_of(OnExisting on_existing, const std::vector<Command>& entry,
                  PlannedWrites& earlier) {
  std::vector<DbCommand> commands;
  commands.reserve(entry.size());
  for (const Command& command : entry) commands.emplace_back(0, command);
  std::map<DbCommand, Reply> answers;
  for (const DbCommand& read : checks_for(commands, on_existing).reads) {
    Reply& reply = answers[read];
    if (read.second[0] == "TIME") reply.elements = {Reply{"5"}};
    if (read.second[0] == "TYPE" || read.second.back() == "old") reply.text = read.second[1];
  }
  earlier.amend(answers);
  WriteBack plan = plan_write_back(commands, on_existing, answers);
  for (std::size_t i = 0; i < plan.steps.size(); ++i) {
    if (plan.steps[i] != WriteStep::kLeaveOut) earlier.add(commands[i], answers);
  }
  return plan;
}

// Returns the names of the commands that are written, or "held".
std::string planned(OnExisting on_existing, const std::vector<Command>& entry) {
  PlannedWrites none;
  const WriteBack plan = plan_of(on_existing, entry, none);
  // Any option that an obstacle might advise can tear the transaction, or destroy newer data.
  CHECK(plan.obstacle.find("--") == std::string::npos);
  if (!plan.obstacle.empty()) return "held";
  std::vector<std::string> names;
  for (std::size_t i = 0; i < entry.size(); ++i) {
    if (plan.steps.at(i) != WriteStep::kLeaveOut) names.push_back(entry[i][0]);
  }
  return joined(names, " ");
}

// Returns the plans without an option, with --keep-existing and with --overwrite.
std::string plans(const std::vector<Command>& entry) {
  using enum OnExisting;
  return planned(kHoldBack, entry) + "|" + planned(kKeep, entry) + "|" + planned(kOverwrite, entry);
}

TEST_CASE("conflicts: an existing value changes only on request") {
  CHECK(plans({{"SET", "none", "1"}}) == "SET|SET|SET");
  CHECK(plans({{"INCRBY", "string", "1"}}) == "INCRBY|INCRBY|INCRBY");
  CHECK(plans({{"XADD", "stream", "*", "f", "1"}}) == "XADD|XADD|XADD");
  CHECK(plans({{"HSET", "hash", "new", "1"}}) == "HSET|HSET|HSET");
  CHECK(plans({{"HSET", "hash", "old", "1"}}) == "held||HSET");
  CHECK(plans({{"SET", "string", "1"}, {"RPUSH", "list", "1"}}) == "held|RPUSH|SET RPUSH");
  CHECK(plans({{"UNLINK", "list"}, {"RPUSH", "list", "1"}}) == "held||UNLINK RPUSH");
  CHECK(plans({{"INCR", "string"}, {"PEXPIREAT", "string", "9000"}}) == "held|INCR|INCR PEXPIREAT");
  CHECK(plans({{"INCR", "string"}, {"PEXPIREAT", "string", "1000"}}) == "held|INCR|held");
  CHECK(plans({{"HINCRBY", "hash", "old", "1"}}) == "held||held");
  CHECK(plans({{"RPUSH", "hash", "1"}}) == "held||held");
  CHECK(plans({{"MSET", "string", "1", "none", "1"}}) == "held|held|MSET");
  CHECK(plans({{"JSON.SET", "none", "$", "1"}}) == "held|held|JSON.SET");
}

TEST_CASE("conflicts: the plan names what it replaces, and what it leaves out") {
  using enum WriteStep;
  const std::vector<Command> entry = {
      {"HSET", "hash", "old", "1"}, {"HSET", "hash", "new", "1"}, {"SET", "string", "1"}};
  PlannedWrites keeping, overwriting;
  CHECK(plan_of(OnExisting::kKeep, entry, keeping).steps ==
        std::vector{kLeaveOut, kWrite, kLeaveOut});
  CHECK(plan_of(OnExisting::kOverwrite, entry, overwriting).steps ==
        std::vector{kReplace, kWrite, kReplace});
}

TEST_CASE("conflicts: a dry run plans each entry as if the earlier ones were written") {
  const auto is_held_after = [](const std::vector<Command>& first, const Command& second) {
    PlannedWrites earlier;
    REQUIRE(plan_of(OnExisting::kOverwrite, first, earlier).obstacle.empty());
    return !plan_of(OnExisting::kHoldBack, {second}, earlier).obstacle.empty();
  };
  const Command set = {"SET", "none", "1"}, hset = {"HSET", "hash", "new", "1"};
  CHECK(is_held_after({set}, set));
  CHECK(is_held_after({{"INCR", "none"}}, set));
  CHECK(is_held_after({set}, {"RPUSH", "none", "1"}));
  CHECK(!is_held_after({set}, {"INCR", "none"}));
  CHECK(!is_held_after({set, {"PEXPIREAT", "none", "1000"}}, set));
  CHECK(is_held_after({set, {"PEXPIREAT", "none", "9000"}}, set));
  CHECK(is_held_after({hset}, hset));
  CHECK(!is_held_after({hset}, {"HSET", "hash", "other", "1"}));
  CHECK(is_held_after({hset}, {"HSET", "hash", "old", "1"}));
  CHECK(!is_held_after({{"HDEL", "hash", "old"}}, {"HSET", "hash", "old", "1"}));
  CHECK(!is_held_after({{"UNLINK", "hash"}, hset}, {"HSET", "hash", "old", "1"}));
  CHECK(is_held_after({{"SADD", "none", "a"}}, {"SREM", "none", "a"}));
  CHECK(!is_held_after({{"SADD", "none", "a"}, {"UNLINK", "none"}}, set));
}

TEST_CASE("conflicts: a busy counter does not keep an entry from being applied") {
  const std::vector<DbCommand> entry = {{0, {"INCR", "n"}}, {2, {"SET", "k", "1"}}};
  CHECK(checks_for(entry, OnExisting::kHoldBack).watched == std::set<DbKey>{{2, "k"}});
}

}  // namespace
}  // namespace azimuth::merge::write_back_test
