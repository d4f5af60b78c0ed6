#include "tests/sim/force.h"

#include <algorithm>
#include <string>
#include <vector>

#include "health/leadership/choice.h"
#include "health/leadership/era.h"

namespace azimuth::sim {

namespace {

constexpr Time kForcedWithin = seconds_of(20);

bool remembers_group(const Node& node) {
  const GroupState* const state = node.state();
  return state != nullptr && state->electorate.version > 0 && !state->forgetful;
}

Electorate newest_electorate(const World& world) {
  Electorate newest;
  for (std::size_t i = 0; i < world.size(); ++i) {
    const GroupState* const state = world.node(i).state();
    if (state != nullptr && state->electorate.newer_than(newest)) newest = state->electorate;
  }
  return newest;
}

// A majority has lost its state or its memory.
bool too_few_are_fit(const World& world, const Electorate& electorate) {
  std::size_t fit = 0;
  for (const std::string& voter : electorate.voters) {
    const std::size_t i = world.index_of(voter);
    if (!remembers_group(world.node(i))) continue;
    const GroupState& state = *world.node(i).state();
    // The first voters of an era may be readers that had never caught up.
    const bool behind = state.accepted < era_of(electorate.version) &&
                        state.intact_run_id != world.node(i).facts().run_id;
    if (!world.member(i) || (!world.server(i).forgot && !behind)) ++fit;
  }
  return fit < electorate.majority();
}

// The group must not overwrite such a member (I5), and cannot elect it.
bool one_without_a_vote_has_data(const World& world, const Electorate& electorate) {
  for (std::size_t i = 0; i < world.size(); ++i) {
    const std::string& id = world.node(i).setup().id;
    const FakeRedis* const redis = world.server(i).redis();
    if (redis != nullptr && !redis->data().empty() && !electorate.has(id)) return true;
  }
  return false;
}

// Every Redis has restarted, and nothing suggests that the last leader's AOF lacks a write: it was
// being appended to, no replica outlived it with a later mark, and none is known to keep more.
bool last_leader_has_most(const World& world, std::size_t last) {
  const TrueHoldings& holdings = world.checker.holdings();
  const std::optional<AofMark>& own = world.node(last).aof_mark();
  if (!own || own->reached == StreamOffset{}) return false;
  for (std::size_t i = 0; i < world.size(); ++i) {
    const FakeRedis* const redis = world.server(i).redis();
    if (redis == nullptr) continue;
    const std::optional<AofMark>& mark = world.node(i).aof_mark();
    const bool outlived = mark && mark->reached == StreamOffset{mark->replid, mark->offset};
    if (i != last && outlived && mark->offset > own->offset) return false;
    // It may have kept what a power cut took from the leader, and may lack what another copy has.
    const bool same = mark && own->reached && mark->replid == own->reached->replid;
    if (i != last && same && mark->offset > own->reached->offset) return false;
    if (holdings.is_lineage(redis->replid())) return false;
    for (WriteId id = 1; id < redis->data().has.size(); ++id) {
      if (holdings.is_known_to_keep(i, id) && !holdings.keeps(last, id)) return false;
    }
  }
  return true;
}

// A `quorum` write may be on files of unknown end alone: AOFs, or snapshots under an id of their
// own.
bool files_are_in_doubt(const World& world, const Electorate& electorate, std::size_t last) {
  std::size_t files = 0;
  bool of_last_leader = false;
  for (const std::string& voter : electorate.voters) {
    const std::size_t i = world.index_of(voter);
    const std::optional<AppendOnlyFile>& file = world.server(i).disk().file();
    const std::optional<Snapshot>& snapshot = world.server(i).disk().snapshot;
    const std::optional<AofMark>& mark = world.node(i).aof_mark();
    const bool has_aof_data = file && (file->has_content() || (mark && mark->empty));
    const bool has_data = world.server(i).has_aof() ? has_aof_data : snapshot.has_value();
    if (!has_data || world.checker.holdings().is_placed(i)) continue;
    ++files;
    of_last_leader = of_last_leader || i == last;
  }
  if (of_last_leader) return !last_leader_has_most(world, last);
  return files >= world.checker.copies_needed(electorate);
}

// The group itself asks for an operator, and whom it waits for has lost its disk.
bool waits_for_a_lost_disk(const World& world) {
  bool disk_lost = false;
  for (std::size_t i = 0; i < world.size(); ++i)
    disk_lost = disk_lost || (!world.node(i).setup().sidecar() && !remembers_group(world.node(i)));
  return disk_lost && world.why_not_whole().find(kForceCommand) != std::string::npos;
}

bool elect_by_force(World& world, std::size_t member) {
  const std::string& id = world.node(member).setup().id;
  const std::string told = "is told to make " + id + " lead: ";
  for (std::size_t asked = 0; asked < world.size() && world.going(); ++asked) {
    const Node::Answer answer = world.node(asked).ask(Wish::Kind::kForce, id);
    world.wait_for(kForcedWithin, [&] { return answer->has_value(); });
    world.trace(asked, told + answer->value_or(OperationResult::refused("no answer")).text);
    if (world.leader() && world.wait_for(kForcedWithin, [&] { return world.running_are_whole(); }))
      return true;
  }
  return false;
}

}  // namespace

bool may_need_force(const World& world) {
  const Electorate electorate = newest_electorate(world);
  if (world.checker.majority_forgot() || waits_for_a_lost_disk(world)) return true;
  return too_few_are_fit(world, electorate) &&
         (one_without_a_vote_has_data(world, electorate) ||
          files_are_in_doubt(world, electorate, world.checker.last_leader()) ||
          files_are_in_doubt(world, electorate, world.checker.last_with_lease()));
}

std::optional<std::size_t> advised_member(const World& world) {
  for (std::size_t i = 0; i < world.size(); ++i) {
    const GroupView& view = world.node(i).view();
    const std::size_t command = view.why.find(kForceCommand);
    if (!view.leader.empty() || command == std::string::npos) continue;
    const std::string rest = view.why.substr(command + kForceCommand.size());
    for (std::size_t named = 0; named < world.size(); ++named) {
      if (rest.starts_with(" " + world.node(named).setup().id + " ")) return named;
    }
  }
  return std::nullopt;
}

bool force_an_election(World& world) {
  const std::optional<std::size_t> advised = advised_member(world);
  world.checker.on_forced(advised.has_value());
  if (advised) return elect_by_force(world, *advised);
  std::vector<std::pair<std::uint32_t, std::size_t>> candidates;
  for (std::size_t i = 0; i < world.size(); ++i) {
    const FakeRedis* const redis = world.server(i).redis();
    if (redis != nullptr) candidates.emplace_back(redis->data().count, i);
  }
  std::sort(candidates.rbegin(), candidates.rend());
  return std::ranges::any_of(candidates,
                             [&](const auto& each) { return elect_by_force(world, each.second); });
}

}  // namespace azimuth::sim
