#include "tests/sim/merges.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "tests/sim/world.h"

namespace azimuth::sim {

void Merges::on_start(std::size_t machine) {
  Keeper& keeper = keepers_[machine];
  const GroupState* const saved = world_.node(machine).on_disk();
  if (saved == nullptr) keeper = {};
  keeper.custody = merge::Custody(keeper.custody.reign());
  keeper.rejoins = 0;
}

RedisOrder Merges::on_round(std::size_t machine, const RedisOrder& wanted, const Gossip& gossip) {
  const Node& node = world_.node(machine);
  const std::vector<Fork>& forks = node.state()->forks;
  if (forks.empty() || forks.back().epoch != wanted.epoch) return wanted;
  Keeper& keeper = keepers_[machine];
  keeper.custody.observe(forks, node.view().leader, [&](const std::string& id) {
    const NodeRecord* const record = id == gossip.self().id ? &gossip.self() : gossip.find(id);
    return record == nullptr ? std::string_view() : record->replid;
  });
  if (wanted.kind == OrderKind::kLead) keeper.custody.on_lead(forks);
  if (node.facts().done == OrderKind::kFollow) keeper.custody.on_follow();

  if (wanted.kind == OrderKind::kFollow && keeper.rejoins != wanted.epoch) {
    if (!save(machine, wanted.epoch)) return {OrderKind::kFence, wanted.epoch, wanted.leader, {}};
    keeper.rejoins = wanted.epoch;
  }
  if (!keeper.tails.empty() && world_.scheduler.now() >= keeper.next_attempt) {
    keeper.next_attempt = world_.scheduler.now() + ms(100);
    if (apply(machine, keeper.tails.front())) keeper.tails.erase(keeper.tails.begin());
  }
  return wanted;
}

bool Merges::save(std::size_t machine, std::uint64_t epoch) {
  const Node& node = world_.node(machine);
  const LocalRedis& facts = node.facts();
  if (!facts.run_id.empty() && !facts.master) return true;
  const FakeRedis* const redis = world_.server(machine).redis();
  const bool fenced = facts.done == OrderKind::kFence && facts.done_epoch == epoch;
  if (!fenced || facts.loading || redis == nullptr) return false;

  Keeper& keeper = keepers_[machine];
  const auto split = merge::find_split(node.state()->forks, facts, keeper.custody.reign());
  if (!split || split->evidence != merge::Evidence::kProcess) return true;
  keeper.custody.on_saved(split->end);
  Tail tail{*split, {}};
  for (const StreamItem& item : redis->backlog()) {
    if (item.write == 0 || item.end <= split->fork || original_of_.contains(item.write)) continue;
    if (item.end > split->begin) {
      tail.writes.push_back(item.write);
    } else {
      filed_.insert(item.write);
    }
  }
  world_.trace(machine,
               "saves " + std::to_string(tail.writes.size()) + " writes as " + split->id());
  keeper.tails.push_back(tail);
  return true;
}

bool Merges::apply(std::size_t machine, const Tail& tail) {
  const std::vector<Fork>& forks = world_.node(machine).state()->forks;
  const auto leader = world_.leader();
  if (!leader || !world_.network.open(machine, *leader) || !world_.network.open(*leader, machine))
    return false;
  const GroupView& view = world_.node(*leader).view();
  FakeRedis* const redis = world_.server(*leader).redis();
  if (view.epoch != forks.back().epoch || redis == nullptr || redis->replid() != view.replid)
    return false;
  if (merge::is_included(tail.split, forks)) return true;
  if (!merge::fork_in(forks, tail.split)) {
    filed_.insert(tail.writes.begin(), tail.writes.end());
    return true;
  }

  const auto is_merged_in = [&](const FakeRedis* at, WriteId id) {
    return at != nullptr && std::ranges::any_of(copies_[{tail.split.id(), id}], [&](WriteId copy) {
             return at->data().holds(copy);
           });
  };
  for (const WriteId id : tail.writes) {
    if (is_merged_in(redis, id)) continue;
    const WriteId copy = world_.checker.new_write(false);
    const Values before = redis->data().values;
    if (redis->write(copy, 30) != WriteResult::kDone) return false;
    world_.on_executed(*leader, copy, view.epoch, before);
    copies_[{tail.split.id(), id}].push_back(copy);
    original_of_[copy] = id;
  }
  const auto holders = std::ranges::count_if(view.counted, [&](const std::string& voter) {
    const FakeRedis* const at = world_.server(world_.index_of(voter)).redis();
    return tail.writes.empty() || is_merged_in(at, tail.writes.back());
  });
  return static_cast<std::size_t>(holders) >= view.quorum_copies;
}

void Merges::on_executed(std::size_t machine, WriteId id) {
  origins_[id] = {machine, world_.server(machine).generation()};
}

void Merges::audit(std::size_t leader) {
  const DataSet& data = world_.server(leader).redis()->data();
  std::set<WriteId> merged;
  for (const auto& [copy, id] : original_of_) {
    if (data.holds(copy) && (data.holds(id) || !merged.insert(id).second))
      return world_.fail(leader, "I6", "write " + std::to_string(id) + " is merged twice");
  }
  for (const WriteId id : acked_) {
    const Origin& origin = origins_[id];
    if (data.holds(id) || merged.contains(id) || filed_.contains(id) ||
        world_.server(origin.machine).generation() != origin.generation) {
      continue;
    }
    return world_.fail(origin.machine, "I10", "write " + std::to_string(id) + " has disappeared");
  }
}

}  // namespace azimuth::sim
