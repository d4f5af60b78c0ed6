#include "tests/sim/checker.h"

#include <algorithm>

#include "conf/split_epoch.h"
#include "health/leadership/era.h"
#include "tests/sim/world.h"

namespace azimuth::sim {

WriteId Checker::new_write() {
  writes_.emplace_back();
  return static_cast<WriteId>(writes_.size() - 1);
}

void Checker::on_save(std::size_t node, const GroupState* before, const GroupState& after) {
  std::vector<Electorate>& saved = electorates_[node];
  if (after.electorate.version > 0 && (saved.empty() || saved.back() != after.electorate)) {
    saved.push_back(after.electorate);
  }
  if (before == nullptr || strays_.contains(node)) return;
  if (after.promised < before->promised) world_.fail(node, "I1", "takes a promise back");
  if (after.accepted < before->accepted) world_.fail(node, "I1", "accepts an older epoch");
  if (before->electorate.newer_than(after.electorate)) {
    world_.fail(node, "I1", "goes back to an older electorate");
  }
  const bool changed = before->electorate.version > 0 &&
                       (after.electorate.voters != before->electorate.voters ||
                        after.electorate.removed != before->electorate.removed) &&
                       after.electorate.version == before->electorate.version + 1 &&
                       after.leader == after.node && after.accepted == after.electorate.epoch;
  // A winner takes over the ballot's electorate, which may have overruled its own of that version.
  const auto is_taken_over = [&](const Electorate& each) {
    return each.newer_than(before->electorate) && each.version == before->electorate.version &&
           each.voters == after.electorate.voters && each.removed == after.electorate.removed;
  };
  const auto has_it = [&](const auto& of) { return std::ranges::any_of(of.second, is_taken_over); };
  if (changed && !std::ranges::any_of(electorates_, has_it))
    check_electorate(node, before->electorate);
}

// An electorate is changed again only when a majority of it has said that it has saved this very
// one. A voter may have lost its disk since then, which the leader cannot know.
void Checker::check_electorate(std::size_t node, const Electorate& before) {
  const std::set<std::size_t>& confirmed = confirmed_[{before.epoch, before.version}];
  std::size_t know = 0;
  for (const std::string& voter : before.voters) {
    if (world_.index_of(voter) == node || confirmed.contains(world_.index_of(voter))) ++know;
  }
  if (know < before.majority()) {
    world_.fail(node, "I1", "changes an electorate that no majority knows yet");
  }
}

void Checker::on_message(std::size_t node, std::string_view to, const GroupMessage& message) {
  if (strays_.contains(node)) return;
  stale_.on_message(node, message);
  const GroupState* disk = world_.node(node).on_disk();
  std::uint64_t said = 0;
  if (const auto* promise = std::get_if<Promise>(&message)) {
    said = promise->epoch;
    const auto [found, fresh] = promised_.try_emplace({node, said}, to);
    if (!fresh && found->second != to) {
      world_.fail(node, "I1",
                  "promises epoch " + std::to_string(said) + " to " + std::string(to) +
                      ", and has promised it to " + found->second);
    }
  }
  if (const auto* grant = std::get_if<Grant>(&message); grant != nullptr && grant->granted) {
    said = grant->epoch;
    const std::pair version(grant->electorate_epoch, grant->electorate_version);
    if (disk != nullptr && version == std::pair(disk->electorate.epoch, disk->electorate.version))
      confirmed_[version].insert(node);
  }
  if (said > (disk != nullptr ? disk->promised : 0)) {
    world_.fail(node, "I1", "says a promise that is not on its disk: " + std::to_string(said));
  }
}

void Checker::on_start(std::size_t node) {
  last_epoch_.erase(node);
  stale_.on_start(node);
}

void Checker::on_disk_put_back(std::size_t node) {
  stale_.on_forgot(node);
  const GroupState* const disk = world_.node(node).on_disk();
  if (disk == nullptr || disk->electorate.voters.size() != 1) return;
  if (disk->electorate.voters != electorates_[node].back().voters) strays_.insert(node);
}

void Checker::count_readers() {
  const std::optional<std::size_t> leader = world_.leader();
  for (std::size_t i = 0; leader && i < world_.size(); ++i) {
    const bool votes = world_.node(*leader).view().electorate.has(world_.node(i).setup().id);
    if (world_.member(i) && world_.node(i).running() && !votes) readers_.insert(i);
  }
}

void Checker::on_disk_lost(std::size_t loser) {
  stale_.on_forgot(loser);
  std::erase_if(promised_, [&](const auto& entry) { return entry.first.first == loser; });
  readers_.clear();
  Electorate newest;
  for (std::size_t node = 0; node < world_.size(); ++node) {
    const GroupState* disk = world_.node(node).on_disk();
    if (disk != nullptr && disk->electorate.newer_than(newest)) newest = disk->electorate;
  }
  std::size_t remember = 0;
  for (const std::string& voter : newest.voters) {
    const GroupState* disk = world_.node(world_.index_of(voter)).on_disk();
    if (disk != nullptr && disk->electorate.version > 0 && !disk->forgetful) ++remember;
  }
  if (remember >= newest.majority()) return;
  majority_forgot_ = true;
  world_.user_checker.give_up();
  world_.history.give_up();
  for (Write& write : writes_) {
    if (write.safe && !write.forgiven) ++quorum_forgiven_;
    write.forgiven = true;
  }
  leader_of_.clear();
  ready_.clear();
  newest_ = {};
}

void Checker::on_turn(std::size_t index) {
  const Node& node = world_.node(index);
  const GroupView& view = node.view();
  if (strays_.contains(index)) {
    if (view.leader.empty() || view.leader == node.setup().id) return;
    strays_.erase(index);
  }
  std::uint64_t& last = last_epoch_[index];
  if (view.epoch < last) {
    world_.fail(
        index, "I1",
        "goes back from epoch " + std::to_string(last) + " to " + std::to_string(view.epoch));
  }
  last = view.epoch;
  RedisServer& server = world_.server(index);
  if (server.redis() != nullptr && node.state()->intact_run_id == server.redis()->run_id()) {
    server.forgot = false;
  }
  check_ring(index);
  if (view.leading && node.lease_holds(view.epoch)) check_lead(index);
}

void Checker::check_lead(std::size_t index) {
  const Node& node = world_.node(index);
  const GroupView& view = node.view();
  const RedisServer& server = world_.server(index);
  last_lease_[index] = world_.scheduler.now();
  if (!is_split_epoch(view.epoch)) world_.members.on_lease(index);
  const auto [found, fresh] = leader_of_.try_emplace(view.epoch, node.setup().id);
  if (!fresh && found->second != node.setup().id) {
    world_.fail(index, "I1",
                "leads epoch " + std::to_string(view.epoch) + ", which " + found->second + " led");
  }
  if (view.leader_ready && !view.replid.empty()) holdings_.on_lineage(view.replid);
  if (is_split_epoch(view.epoch)) {
    if (view.leader_ready && server.redis() != nullptr && ready_splits_.insert(view.epoch).second) {
      world_.history.on_leader(view.epoch, server.redis()->data());
    }
    return;
  }
  for (std::size_t other = 0; other < world_.size(); ++other) {
    if (other == index || !world_.node(other).running() || strays_.contains(other)) continue;
    const std::uint64_t its_epoch = world_.node(other).led_epoch();
    if (is_split_epoch(its_epoch) || era_of(its_epoch) != era_of(view.epoch)) continue;
    if (world_.node(other).lease_holds(its_epoch)) {
      world_.fail(index, "I2", "its lease lives beside that of " + world_.node(other).setup().id);
    }
  }
  if (view.leader_ready && !ready_.contains(view.epoch)) on_ready(index, view.epoch);
}

void Checker::check_ring(std::size_t index) {
  const std::uint64_t epoch = world_.node(index).tunnel_epoch();
  std::size_t at = index;
  for (std::size_t hops = 0; hops <= world_.size(); ++hops) {
    const Node& node = world_.node(at);
    if (node.tunnel_epoch() != epoch || node.tunnel_source().empty()) return;
    at = world_.index_of(node.tunnel_source());
  }
  world_.fail(index, "I4", "the tunnels of epoch " + std::to_string(epoch) + " make a ring");
}

bool Checker::has_intact_holder(WriteId id, const Electorate& electorate) const {
  for (const auto& [machine, generation] : writes_[id].holders) {
    const RedisServer& server = world_.server(machine);
    // What only those hold that an operator took out since, he has given up.
    if (!electorate.has(world_.node(machine).setup().id)) continue;
    if (server.generation() == generation && server.redis() != nullptr &&
        server.redis()->data().holds(id)) {
      return true;
    }
  }
  return false;
}

std::string Checker::keeper_of(WriteId id, const Electorate& electorate,
                               const DataSet& data) const {
  if (has_intact_holder(id, electorate)) return "an intact voter";
  for (std::size_t machine = 0; machine < world_.size(); ++machine) {
    const std::string& node = world_.node(machine).setup().id;
    const FakeRedis* const redis = world_.server(machine).redis();
    const bool both_empty = redis != nullptr && redis->data().present.none() && data.present.none();
    const bool reads = readers_.contains(machine) && !electorate.removes(node) && !both_empty;
    if (reads && holdings_.shows(machine, id)) return node;
    if (electorate.has(node) && holdings_.keeps(machine, id) && !holdings_.hides(machine, id))
      return node;
  }
  return {};
}

// I18: all of its copies were synced, and fewer disks than that have been lost or removed since.
bool Checker::is_on_sound_disks(WriteId id, const Electorate& electorate) const {
  const Write& write = writes_[id];
  const auto gone = std::ranges::count_if(write.disks, [&](std::size_t machine) {
    return world_.server(machine).files_harmed_at() >= write.ran_at ||
           !electorate.has(world_.node(machine).setup().id);
  });
  return std::cmp_less(gone, write.synced_copies);
}

bool Checker::held_elsewhere(std::size_t node, WriteId id) const {
  for (std::size_t other = 0; other < world_.size(); ++other) {
    if (other == node || failed_ == other) continue;
    // An election does not wait for what is still on its way to a reader.
    const bool votes = world_.node(node).view().electorate.has(world_.node(other).setup().id);
    if (world_.plan.has_far_regions && !votes) continue;
    const FakeRedis* redis = world_.server(other).redis();
    if (redis != nullptr && redis->data().holds(id)) return true;
  }
  return false;
}

bool Checker::held_anywhere(WriteId id) const {
  for (std::size_t machine = 0; machine < world_.size(); ++machine) {
    const FakeRedis* redis = world_.server(machine).redis();
    if (redis != nullptr && redis->data().holds(id)) return true;
  }
  return false;
}

bool Checker::kept_anywhere(WriteId id) const {
  for (std::size_t machine = 0; machine < world_.size(); ++machine) {
    if (holdings_.keeps(machine, id)) return true;
  }
  return false;
}

// Notes the `quorum` writes that a new leader's `data` may lack because of an operator's decision.
void Checker::note_overruled_losses(std::uint64_t epoch, const DataSet& data) {
  for (WriteId id = 1; id < writes_.size(); ++id) {
    const Write& write = writes_[id];
    if (!write.safe || data.holds(id)) continue;
    forgiven_losses_.by_force |= write.overruled;
    forgiven_losses_.with_era |= !write.forgiven && era_of(write.epoch) < era_of(epoch);
  }
}

void Checker::on_ready(std::size_t index, std::uint64_t epoch) {
  const FakeRedis* redis = world_.server(index).redis();
  if (redis == nullptr) return;  // it has died a moment ago
  const std::uint64_t before = ready_.empty() ? 0 : *ready_.rbegin();
  ready_.insert(epoch);
  if (++elections_ == 1) {
    first_ = redis->data();
    for (const WriteId id : of_source_) check_source(index, id);
  }
  world_.history.on_leader(epoch, redis->data());
  mind_backup(index, epoch, redis->data());
  note_overruled_losses(epoch, redis->data());
  stale_.on_ready(index, epoch);
  // All that older epochs ever acknowledge must be in here.
  if (epoch == *ready_.rbegin()) newest_ = redis->data();
  world_.trace(index, "leads epoch " + std::to_string(epoch) + " with " +
                          std::to_string(redis->data().count) + " writes");
  const Electorate& electorate = world_.node(index).view().electorate;
  for (WriteId id = 1; id < writes_.size(); ++id) {
    Write& write = writes_[id];
    write.carried |= redis->data().holds(id) && epoch > write.epoch;
    if (redis->data().holds(id) || write.forgiven || era_of(write.epoch) != era_of(epoch)) continue;
    const std::string keeper = write.safe ? keeper_of(id, electorate, redis->data()) : "";
    if (!keeper.empty()) {
      return world_.fail(index, "I3",
                         "leads epoch " + std::to_string(epoch) + " without quorum write " +
                             std::to_string(id) + " of epoch " + std::to_string(write.epoch) +
                             ", which " + keeper + " keeps");
    }
    if (is_on_sound_disks(id, electorate))
      return world_.fail(index, "I18", "leads without the synced write " + std::to_string(id));
    // A paused primary may run a write when its successor leads already.
    const bool was_in_file = write.carried || write.epoch == before;
    const bool survives =
        (files_count_ && was_in_file) || (expecting_ && held_elsewhere(index, id));
    if (write.acked && !write.dropped && survives) {
      return world_.fail(index, "loss",
                         "leads epoch " + std::to_string(epoch) +
                             " without the acknowledged write " + std::to_string(id) +
                             ", which a survivor has");
    }
    if (write.epoch == 0 && !write.acked) continue;  // it has not run
    // A client may read its acknowledgement long after all that held the write have died.
    write.passed_over = write.passed_over || held_anywhere(id);
    write.dropped = true;
    if (write.safe || !write.passed_over) {
      write.forgiven = true;
      if (write.safe) ++quorum_forgiven_;
      forgiven_losses_.of_kept_write |= write.safe && kept_anywhere(id);
    }
  }
  if (epoch != *ready_.rbegin()) return;
  last_leader_ = index;
  world_.order.on_newest_leader(index, redis->data());
}

void Checker::on_fence_lifted(std::size_t machine) {
  const Time now = world_.scheduler.now();
  const Node& node = world_.node(machine);
  if (const FakeRedis* redis = world_.server(machine).redis();
      redis != nullptr && !strays_.contains(machine) && node.lease_holds(node.view().epoch)) {
    opened_.insert(redis->replid());
  }
  // A command is on its way for a moment, or for as long as Redis does not read.
  const bool was_paused = now - world_.server(machine).resumes() < ms(100) && now > ms(100);
  const auto last = last_lease_.find(machine);
  const bool recent = last != last_lease_.end() && now - last->second < ms(100);
  // A Redis that the group has not taken gets back the settings that it was found with (I13).
  const GroupState* const disk = node.on_disk();
  const bool is_outside =
      disk != nullptr && !disk->adopted && !disk->leader.empty() && disk->leader != disk->node;
  if (!was_paused && !recent && !is_outside && !strays_.contains(machine) &&
      !node.lease_holds(node.view().epoch)) {
    world_.fail(machine, "I2", "its Redis is opened for writes without the lease");
  }
}

void Checker::on_acked_by_source(WriteId id) {
  of_source_.push_back(id);
  if (elections_ > 0) check_source(last_leader_, id);
}

void Checker::check_source(std::size_t node, WriteId id) {
  if (!expects_source_ || first_.holds(id)) return;
  world_.fail(node, "loss", "the cluster lacks write " + std::to_string(id) + " of the source");
}

// Until enough members have the backup, a failover may bring the old data back.
void Checker::mind_backup(std::size_t node, std::uint64_t epoch, const DataSet& data) {
  if (backup_.empty()) return;
  if (!data.holds(backup_.values[0])) {
    if (restorer_) world_.history.give_up();
    return;
  }
  if (restorer_) return;
  restorer_ = node;
  for (WriteId id = 1; id < writes_.size(); ++id)
    writes_[id].forgiven |= writes_[id].epoch != 0 || first_.holds(id);
  for (const WriteId id : backup_.values) on_executed(node, id, epoch, {});
}

void Checker::on_restored() {
  if (!restorer_) return world_.fail(0, "I3", "a restore is done, and no leader has its data");
  on_acked(*restorer_, backup_.values[0], true);
}

void Checker::on_executed(std::size_t node, WriteId id, std::uint64_t epoch, const Values& before) {
  writes_[id].epoch = epoch;
  writes_[id].electorate = std::max<std::size_t>(electorates_[node].size(), 1) - 1;
  writes_[id].ran_at = world_.scheduler.now();
  holdings_.on_executed(id, {epoch, world_.server(node).redis()->offset()});
  if (world_.plan.checks_merges()) world_.merges.on_executed(node, id);
  world_.outcomes.on_executed(node, id);
  world_.history.on_executed(node, id, epoch, before);
}

// Half of the voters, and two at least, as far as they have a Redis.
std::size_t Checker::copies_needed(const Electorate& electorate) const {
  std::size_t members = 0;
  for (const std::string& voter : electorate.voters)
    members += world_.member(world_.index_of(voter)) ? 1 : 0;
  return std::min(std::max<std::size_t>((electorate.voters.size() + 1) / 2, 2), members);
}

// The acknowledgement was on its way for a while, so a copy that is lost by now counts, and so does
// each electorate that the leader has had since the write ran.
void Checker::check_copies(std::size_t leader, WriteId id) {
  const std::vector<Electorate>& electorates = electorates_[leader];
  std::size_t copies = 0;
  std::size_t needed = 0;
  for (std::size_t i = writes_[id].electorate; i < electorates.size(); ++i) {
    copies = 0;
    std::vector<std::size_t> disks;
    for (const std::string& voter : electorates[i].voters) {
      const RedisServer& server = world_.server(world_.index_of(voter));
      if (!(server.fsyncs_always() ? server.has_appended(id) : server.has_held(id))) continue;
      ++copies;
      if (server.fsyncs_always()) disks.push_back(world_.index_of(voter));
    }
    needed = copies_needed(electorates[i]);
    if (copies < needed) continue;
    if (disks.size() == copies) writes_[id].synced_copies = needed;
    writes_[id].disks = std::move(disks);
    return;
  }
  world_.fail(leader, world_.server(leader).fsyncs_always() ? "I18" : "I3",
              "acknowledges quorum write " + std::to_string(id) + " with " +
                  std::to_string(copies) + " of " + std::to_string(needed) + " copies");
}

void Checker::on_acked(std::size_t node, WriteId id, bool quorum) {
  Write& write = writes_[id];
  last_ack_ = world_.scheduler.now();
  ++acked_;
  write.acked = true;
  world_.outcomes.on_acked(id, quorum);
  stale_.on_acked(id, write.epoch, quorum);
  if (world_.plan.checks_merges()) world_.merges.on_acked(id);
  if (!quorum) return;
  if (is_split_epoch(write.epoch)) world_.fail(node, "I3", "a split acknowledges a quorum write");
  ++quorum_acked_;
  check_copies(node, id);
  if (electorates_[node].empty()) return;  // that check has failed
  // (Its leader may be gone by the time that another node acknowledges it.)
  const Electorate& electorate = electorates_[node].back();
  for (std::size_t machine = 0; machine < world_.size(); ++machine) {
    const RedisServer& server = world_.server(machine);
    if (!electorate.has(world_.node(machine).setup().id)) continue;
    if (server.redis() != nullptr && server.redis()->data().holds(id)) {
      write.holders.emplace_back(machine, server.generation());
    }
  }
  make_safe(node, id, "acknowledges quorum write ");
}

void Checker::on_shown(std::size_t node, WriteId id) {
  if (restorer_ && backup_.holds(id)) check_copies(*restorer_, id);
  if (!writes_[id].safe) make_safe(node, id, "a strong read shows write ");
}

void Checker::make_safe(std::size_t node, WriteId id, const std::string& how) {
  Write& write = writes_[id];
  if (!std::exchange(write.safe, true)) holdings_.on_safe(id);
  // (What was carried on, and is lost since, was lost with the memory of all that held it.)
  const bool later = !ready_.empty() && *ready_.rbegin() > write.epoch;
  if (write.forgiven) ++quorum_forgiven_;
  if (!later || newest_.holds(id) || write.carried || write.forgiven) return;
  if (era_of(write.epoch) < era_of(*ready_.rbegin())) return;  // its voters were given up
  world_.fail(node, "I3",
              how + std::to_string(id) + " of epoch " + std::to_string(write.epoch) +
                  ", which the leader of epoch " + std::to_string(*ready_.rbegin()) +
                  " began without");
}

void Checker::on_full_sync(std::size_t node, const DataSet& old, const Snapshot& incoming) {
  if (old.empty()) return;
  if (!holdings_.is_lineage(incoming.replid) && !opened_.contains(incoming.replid)) {
    world_.fail(node, "I5", "takes a full sync of a lineage that no leader had");
  }
  // No write rests on a member without a vote, and its neighbour may lag: the rest is on its way.
  const FakeRedis* const primary = world_.server(last_leader_).redis();
  const bool streams =
      primary != nullptr && primary->replid() == incoming.replid &&
      !world_.node(last_leader_).view().electorate.has(world_.node(node).setup().id);
  for (WriteId id = 1; id < writes_.size(); ++id) {
    if (streams && primary->data().holds(id)) continue;
    if (writes_[id].safe && !writes_[id].forgiven && old.holds(id) && !incoming.data.holds(id) &&
        era_of(writes_[id].epoch) == era_of(world_.node(node).view().epoch) &&
        !keeper_of(id, world_.node(node).view().electorate, incoming.data).empty()) {
      world_.fail(node, "I5", "a full sync wipes quorum write " + std::to_string(id));
    }
  }
}

void Checker::on_forced(bool advised) {
  world_.history.give_up();
  stop_expecting();
  const std::vector<Electorate>& saved = electorates_[last_leader_];
  const auto may_be_advised = [&](std::size_t machine) {
    const Node& node = world_.node(machine);
    return node.running() && (saved.empty() || !saved.back().removes(node.setup().id));
  };
  for (WriteId id = 1; id < writes_.size(); ++id) {
    Write& write = writes_[id];
    bool kept = false;
    for (std::size_t machine = 0; machine < world_.size() && advised && write.safe; ++machine)
      kept = kept || (may_be_advised(machine) && holdings_.shows(machine, id));
    if (kept || write.forgiven) continue;
    if (write.acked || write.safe) write.forgiven = write.overruled = true;
  }
}

void Checker::expect_files_to_count() {
  const RedisServer& server = world_.server(last_leader_);
  files_count_ = server.has_aof() && server.disk().appends();
}

void Checker::expect_no_loss(std::optional<std::size_t> failed) {
  expecting_ = true;
  failed_ = failed;
}

}  // namespace azimuth::sim
