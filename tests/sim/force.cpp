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

// Whether fewer than a majority of the voters still have both their election state and their
// Redis's data.
bool too_few_are_fit(const World& world, const Electorate& electorate) {
  std::size_t fit = 0;
  for (const std::string& voter : electorate.voters) {
    const std::size_t i = world.index_of(voter);
    if (!remembers_group(world.node(i))) continue;
    const GroupState& state = *world.node(i).state();
    // When an operator declares the voters lost, the surviving members become the voters, which
    // begins a new era. Such a voter is `behind` if its data has never caught up. It then counts
    // like a voter that has lost its data.
    const bool behind = state.accepted < era_of(electorate.version) &&
                        state.intact_run_id != world.node(i).facts().run_id;
    if (!world.member(i) || (!world.server(i).forgot && !behind)) ++fit;
  }
  return fit < electorate.majority();
}

// Returns whether a member without a vote has data. This can block recovery, because the cluster
// must not overwrite that member's data (invariant I5), and cannot elect the member either.
bool one_without_a_vote_has_data(const World& world, const Electorate& electorate) {
  for (std::size_t i = 0; i < world.size(); ++i) {
    const std::string& id = world.node(i).setup().id;
    const FakeRedis* const redis = world.server(i).redis();
    if (redis != nullptr && !redis->data().empty() && !electorate.has(id)) return true;
  }
  return false;
}

// Returns whether checkpoints may be stale, for all that the voters know. Either Redis has refused
// to update them, or a voter has no record that they were written. It may lack that record only if
// the first primary has not told it yet, or if a full disk has cost it the file group.members.
bool checkpoints_are_in_doubt(const World& world, const Electorate& electorate) {
  const auto lacks_record = [&](const std::string& voter) {
    const Node& node = world.node(world.index_of(voter));
    const GroupState* const state = node.state();
    return state != nullptr && state->members.checkpoints_from == kNoLimit &&
           (state->forks.size() <= 1 || node.disk().was_full);
  };
  return world.has_refused_all_checkpoints() ||
         std::ranges::any_of(electorate.voters, lacks_record);
}

// Returns whether a voter has restarted with data whose age azimuth cannot tell. Such data has no
// replication offset, and no reliable checkpoint (a replication position that azimuth stores in the
// data).
bool files_are_in_doubt(const World& world, const Electorate& electorate) {
  return std::ranges::any_of(electorate.voters, [&](const std::string& voter) {
    const std::size_t i = world.index_of(voter);
    const FakeRedis* const redis = world.server(i).redis();
    if (redis == nullptr || redis->data().bytes == 0 || world.checker.holdings().is_placed(i))
      return false;
    return redis->data().checkpoint() == Position{} || checkpoints_are_in_doubt(world, electorate);
  });
}

// Whether the cluster's status asks for a forced election while some node has lost its saved state.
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
         (one_without_a_vote_has_data(world, electorate) || files_are_in_doubt(world, electorate));
}

std::optional<std::size_t> advised_member(const World& world) {
  for (std::size_t i = 0; i < world.size(); ++i) {
    const GroupView& view = world.node(i).view();
    const std::size_t command = view.why.text().find(kForceCommand);
    if (!view.leader.empty() || command == std::string::npos) continue;
    const std::string rest = view.why.text().substr(command + kForceCommand.size());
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
