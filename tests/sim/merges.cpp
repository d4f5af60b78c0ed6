#include "tests/sim/merges.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "tests/sim/os/program.h"
#include "tests/sim/os/thread.h"
#include "tests/sim/world.h"

namespace azimuth::sim {

void Merges::step() {
  if (!Program::current->killed()) Thread::current->sleep(world_.random.between(ms(1), ms(30)));
  if (Program::current->killed() || world_.random.chance(failing))
    throw merge::Failure("a step has failed");
}

// --- at the former primary -----------------------------------------------------------------------

const FakeRedis& Merges::read_loser(std::size_t machine, const merge::FormerPrimary& loser) {
  step();
  const FakeRedis* const redis = world_.server(machine).redis();
  if (redis == nullptr || redis->run_id() != loser.run_id || !redis->master())
    throw merge::Failure("the local Redis has restarted, or has become a replica");
  if (world_.node(machine).disk().room != Disk::Room::kEnough) throw merge::Failure("no room");
  return *redis;
}

void Merges::file_all(const FakeRedis& redis) {
  for (WriteId id = 1; id < redis.data().has.size(); ++id) {
    if (redis.data().holds(id)) filed_.insert(id);
  }
}

void Merges::save(std::size_t machine, const merge::FormerPrimary& loser,
                  merge::Progress& progress) {
  const merge::Split& split = loser.split;
  const std::string name = "merge-" + split.id() + ".tail";
  const FakeRedis& redis = read_loser(machine, loser);
  if (world_.node(machine).disk().inodes.contains(name)) return;
  if (split.evidence != merge::Evidence::kProcess) return file_all(redis);
  if (!redis.backlog().empty() && redis.backlog().front().begin > split.begin)
    throw merge::LastingFailure("the backlog no longer has the unreplicated writes");
  Tail tail{split, {}};
  for (const StreamItem& item : redis.backlog()) {
    if (item.write == 0 || item.end <= split.fork || original_of_.contains(item.write)) continue;
    if (item.end > split.begin) {
      tail.writes.push_back(item.write);
    } else {
      filed_.insert(item.write);
    }
  }
  const bool is_quiet = std::ranges::none_of(redis.backlog(), [&](const StreamItem& item) {
    return item.write != 0 && item.end > split.fork;
  });
  if (is_quiet && split.fork == split.begin && !split.shared_replid.empty())
    progress.update([&](auto& report) { report.merged = {loser.history, loser.successor}; });
  if (tail.writes.empty()) return;
  progress.update([&](auto& report) { report.last = {merge::Stage::kWaiting, split.id()}; });
  world_.trace(machine, "saves " + std::to_string(tail.writes.size()) + " writes as " + name);
  world_.node(machine).disk().put(name, std::to_string(tails_.size()));
  tails_.push_back(std::move(tail));
}

void Merges::keep_snapshot(std::size_t machine, const merge::FormerPrimary& loser) {
  file_all(read_loser(machine, loser));
  world_.trace(machine, "keeps the snapshot " + loser.split.id());
}

std::vector<std::filesystem::path> Merges::pending(std::size_t machine) const {
  if (Program::current->killed()) return {};
  const Disk& disk = world_.node(machine).disk();
  std::map<std::size_t, std::string> by_age;
  for (const auto& [name, inode] : disk.inodes) {
    if (name.ends_with(".tail")) by_age[std::stoul(inode->bytes)] = name;
  }
  std::vector<std::filesystem::path> files;
  files.reserve(by_age.size());
  for (const auto& [index, name] : by_age) files.emplace_back(name);
  return files;
}

// --- at the primary ------------------------------------------------------------------------------

std::size_t Merges::reach_primary(std::size_t machine, const merge::Primary& primary) {
  step();
  const std::optional<std::size_t> leader = world_.open_primary();
  if (!leader || !world_.network.open(machine, *leader) || !world_.network.open(*leader, machine))
    throw merge::Failure("no connection to the primary");
  const FakeRedis* const redis = world_.server(*leader).redis();
  if (world_.epoch_at(*leader) != primary.forks.back().epoch || redis == nullptr ||
      redis->replid() != primary.forks.back().replid)
    throw merge::Failure("the primary has moved");
  return *leader;
}

bool Merges::is_merged_in(std::size_t machine, const Tail& tail, WriteId id) {
  const FakeRedis* const redis = world_.server(machine).redis();
  return redis != nullptr && std::ranges::any_of(copies_[{tail.split.id(), id}], [&](WriteId copy) {
           return redis->data().holds(copy);
         });
}

void Merges::write_copies(std::size_t leader, const Tail& tail) {
  FakeRedis& redis = *world_.server(leader).redis();
  for (const WriteId id : tail.writes) {
    if (is_merged_in(leader, tail, id)) continue;
    const WriteId copy = world_.new_write();
    const Values before = redis.data().values;
    if (redis.write(copy, 30) != WriteResult::kDone) throw merge::Failure("a write is refused");
    world_.on_executed(leader, copy, world_.epoch_at(leader), before);
    copies_[{tail.split.id(), id}].push_back(copy);
    original_of_[copy] = id;
  }
}

void Merges::apply(std::size_t machine, const std::string& file, const merge::Primary& primary,
                   bool last_attempt, merge::Progress& progress) {
  step();
  const Tail tail = tails_.at(std::stoul(world_.node(machine).disk().read(file)));
  if (!primary.keys || last_attempt || !merge::fork_in(primary.forks, tail.split)) {
    if (!merge::is_included(tail.split, primary.forks))
      filed_.insert(tail.writes.begin(), tail.writes.end());
  } else {
    write_copies(reach_primary(machine, primary), tail);
    progress.update([](auto& report) { report.last.stage = merge::Stage::kConfirming; });
    for (std::size_t holders = 0, polls = 0; holders <= primary.replicas; ++polls) {
      if (polls == 100) throw merge::Failure("too few members have the result");
      const GroupView& view = world_.node(reach_primary(machine, primary)).view();
      holders =
          static_cast<std::size_t>(std::ranges::count_if(view.counted, [&](const auto& voter) {
            return is_merged_in(world_.index_of(voter), tail, tail.writes.back());
          }));
    }
  }
  progress.update([&](auto& report) { report.last = {merge::Stage::kDone, tail.split.id()}; });
  world_.node(machine).disk().inodes.erase(file);
}

// --- the judge -----------------------------------------------------------------------------------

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
