#include "tests/sim/merges.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "health/merge/rules.h"
#include "tests/sim/os/program.h"
#include "tests/sim/os/thread.h"
#include "tests/sim/world.h"

namespace azimuth::sim {
namespace {

std::string tail_name(const merge::Split& split) { return "merge-" + split.id() + ".tail"; }

}  // namespace

void Merges::step() {
  if (!Program::current->killed()) Thread::current->sleep(world_.random.between(ms(1), ms(30)));
  if (Program::current->killed() || world_.random.chance(failing))
    throw merge::Failure("a step has failed");
}

std::optional<merge::SharedEnd> Merges::read_shared_end(std::size_t machine,
                                                        const std::string& replid,
                                                        std::uint64_t fork) {
  step();
  const FakeRedis* const redis = world_.server(machine).redis();
  if (redis == nullptr || redis->replid() != replid) throw merge::Failure("another history");
  return shared_end_in(*redis, fork);
}

std::optional<merge::SharedEnd> Merges::read_loaded_end(std::size_t machine,
                                                        const std::string& run_id,
                                                        const Checkpoint& checkpoint) {
  step();
  const RedisServer& server = world_.server(machine);
  if (server.redis() == nullptr || server.redis()->run_id() != run_id) return std::nullopt;
  return loaded_end_in(server, checkpoint);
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
  const FakeRedis& redis = read_loser(machine, loser);
  if (world_.node(machine).disk().inodes.contains(tail_name(split))) return;
  if (split.evidence == merge::Evidence::kCopied) return file_all(redis);
  if (split.evidence != merge::Evidence::kProcess) return save_restarted(machine, loser, progress);
  if (!redis.backlog().empty() && redis.backlog().front().begin > split.begin)
    throw merge::LastingFailure("the backlog no longer has the unreplicated writes");
  read_.insert(redis.run_id());
  Tail tail{split, {}, !loser.quorum_only};
  for (const StreamItem& item : redis.backlog()) {
    if (item.write == 0 || item.end <= split.fork || original_of_.contains(item.write)) continue;
    if (item.end > split.begin) {
      tail.writes.push_back(item.write);
    } else {
      filed_.insert(item.write);
      logged_.emplace(split.id(), item.write);
    }
  }
  const bool is_quiet = std::ranges::none_of(redis.backlog(), [&](const StreamItem& item) {
    return item.write != 0 && item.end > split.fork;
  });
  if (is_quiet && split.fork == split.begin && !split.shared_replid.empty())
    progress.update([&](auto& report) { report.merged = {loser.history, loser.successor}; });
  keep_tail(machine, std::move(tail), progress);
}

std::set<WriteId> Merges::saved_before(std::size_t machine, const merge::Split& split) const {
  std::set<WriteId> writes;
  for (const Tail& tail : tails_) {
    if (tail.machine == machine && tail.split.id() != split.id())
      writes.insert(tail.writes.begin(), tail.writes.end());
  }
  return writes;
}

void Merges::keep_tail(std::size_t machine, Tail tail, merge::Progress& progress) {
  if (tail.writes.empty()) return;
  const std::string name = tail_name(tail.split);
  progress.update([&](auto& report) { report.last = {merge::Stage::kWaiting, tail.split.id()}; });
  world_.trace(machine, "saves " + std::to_string(tail.writes.size()) + " writes as " + name);
  world_.node(machine).disk().put(name, std::to_string(tails_.size()));
  tail.machine = machine;
  tails_.push_back(std::move(tail));
}

// Unless the AOF shows the tail, all data is kept, and that counts as a failed merge.
void Merges::save_restarted(std::size_t machine, const merge::FormerPrimary& loser,
                            merge::Progress& progress) {
  const std::string id = loser.split.id();
  const std::optional<AofJudge::Found> found = world_.aofs.read(machine, loser);
  if (!found) {
    file_all(*world_.server(machine).redis());
    return progress.update([&](merge::MergeReport& report) {
      report.last = {merge::Stage::kFailed, id};
      report.aof = {id, false};
    });
  }
  Tail tail{loser.split, found->doubtful};
  tail.writes.insert(tail.writes.end(), found->sure.begin(), found->sure.end());
  const bool is_exact = tail.writes.empty() || (found->doubtful.empty() && !loser.has_saved);
  tail.doubtful = found->doubtful.size();
  tail.may_merge = is_exact && !loser.quorum_only && loser.split.may_be_in_aof();
  std::erase_if(tail.writes, [this](WriteId each) { return original_of_.contains(each); });
  keep_tail(machine, std::move(tail), progress);
  progress.update([&](merge::MergeReport& report) { report.aof = {id, is_exact}; });
}

void Merges::keep_snapshot(std::size_t machine, const merge::FormerPrimary& loser,
                           merge::Progress& progress) {
  const FakeRedis& redis = read_loser(machine, loser);
  if (loser.shares_origin()) {
    const auto [epoch, offset] = loser.origin.known;
    merge::FormerPrimary placed = loser;
    placed.split = {epoch, loser.origin.replid, offset, offset, "", offset, loser.split.evidence};
    return save(machine, placed, progress);
  }
  file_all(redis);
  progress.update([&](auto& report) { report.last = {merge::Stage::kFailed, loser.split.id()}; });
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
  merge::MergeStatus done{merge::Stage::kDone, tail.split.id()};
  if (!primary.keys || !tail.may_merge || last_attempt ||
      !merge::fork_in(primary.forks, tail.split)) {
    if (!merge::is_included(tail.split, primary.forks)) {
      filed_.insert(tail.writes.begin(), tail.writes.end());
      done.missing = tail.writes.size();
      for (std::size_t i = tail.doubtful; i < tail.writes.size(); ++i)
        logged_.emplace(tail.split.id(), tail.writes[i]);
    }
  } else {
    done.counts[static_cast<std::size_t>(merge::Verdict::kTaken)] = tail.writes.size();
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
  progress.update([&](auto& report) { report.last = done; });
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
