// A replica that is given a backup, and the primary that makes way for it (restore.h).
#include <algorithm>
#include <utility>

#include "health/leadership/leadership_machine.h"

namespace azimuth {
namespace {

// The primary is asked for this many times `patience`, which outlasts an election.
constexpr std::int64_t kRestoreAsks = 2;

}  // namespace

// A Redis that has restarted or taken another copy has another replication id.
bool Leadership::Machine::holds_backup() const {
  return is_restoring() && ready_redis() && !restore->replid.empty() &&
         redis.replid == restore->replid;
}

void Leadership::Machine::restore_progress(Instant now) {
  // The append-only file has the backup until the rewrite that follows a full copy has ended.
  if (state.restoring && !is_restoring() && in_sync() && !redis.aof_uncertain) {
    state.restoring = false;
    dirty = true;
  }
  if (!is_restoring() || restore->replid.empty()) return;
  if (lead && lead->ready) restore->epoch = lead->epoch;
  if (lead || !follows(now) || !holds_backup()) return;
  if (now < restore->next_ask || now >= restore->ask_until) return;
  restore->next_ask = now + times.renew;
  send(state.leader, Wish{Wish::Kind::kRestore, restore->wish, settings.node});
}

// At the primary. It is a planned hand-over, except that the successor has nothing to catch up.
Outcome Leadership::Machine::make_way_for_restore(Instant now, const std::string& node) {
  if (in_split()) return refused(std::string(kNotInSplit));
  if (hand_over && hand_over->restores && hand_over->to == node) return Done{};
  if (hand_over) return refused("a switchover to " + hand_over->to + " is under way");
  if (!leading(now) || !lead->ready) return refused("the primary is not ready yet");
  if (change) return refused("the voters are being changed");
  const Peer* const known = peer(node);
  if (known == nullptr || !known->grant || !state.electorate.has(node)) {
    return refused(node + " does not vote");
  }
  if (known->grant->in_sync) return refused(node + " follows the primary");
  // A forced ballot takes the promises of such voters, which only a person may decide.
  for (const auto& [voter, each] : peers) {
    if (each.facts.alive && has_forgotten(voter, each)) {
      return refused(voter + " has lost its state, and has not been admitted again");
    }
  }
  if (const std::vector<std::string> older = too_old_for(node); !older.empty()) {
    return refused(why_too_old(older, node));
  }
  hand_over = HandOver{};
  hand_over->named = hand_over->restores = true;
  hand_over->to = node;
  hand_over->since = hand_over->stage_since = now;
  event("hand_over", "from " + settings.node + " to " + node + ", which has loaded a backup");
  return Done{};
}

RestoreProgress Leadership::Machine::restore_asking(Instant now) const {
  using Stage = RestoreProgress::Stage;
  if (restore->replid.empty()) {
    if (!view.leader_ready) return {Stage::kFailed, "there is no primary: " + view.why};
    const bool fenced = redis.done == OrderKind::kFence && redis.done_epoch == order.epoch;
    return {fenced ? Stage::kFenced : Stage::kFencing};
  }
  if (lead) return {Stage::kAsking};
  if (redis.run_id != restore->run_id || !redis.alive) {
    return {Stage::kFailed, "the Redis of " + settings.node + " has stopped"};
  }
  // A primary that has agreed at the last moment is given the time to step down.
  const Duration grace = restore->agreed ? settings.hold + times.patience : times.lease;
  if (now < restore->ask_until + grace) return {Stage::kAsking};
  if (!restore->refusal.empty()) return {Stage::kFailed, restore->refusal};
  if (restore->agreed) return {Stage::kFailed, "the primary did not step down in time"};
  if (!view.leader_ready) return {Stage::kFailed, "there is no primary: " + view.why};
  return {Stage::kFailed, view.leader + " does not answer; it may run an older azimuth"};
}

RestoreProgress Leadership::Machine::restore_spreading(Instant now) const {
  using Stage = RestoreProgress::Stage;
  if (view.leader_ready && fork_of(restore->epoch) == nullptr) {
    return {Stage::kFailed, view.leader + " was elected meanwhile, and may have the old data"};
  }
  RestoreProgress progress{Stage::kSpreading, {}, {settings.node}};
  if (!leading(now)) {
    // Only a leader hears how far the members are.
    if (!view.leader_ready) return progress;
    progress.holders.push_back(view.leader);
    progress.stage = Stage::kDone;
    progress.durable = true;
    return progress;
  }
  bool awaited = false;
  std::size_t voters = 1;
  for (const auto& [node, known] : peers) {
    if (!known.facts.member || state.electorate.removes(node)) continue;
    const bool holds = known.grant && known.grant->in_sync && known.grant->intact;
    (holds ? progress.holders : progress.lacking).push_back(node);
    voters += holds && state.electorate.has(node) ? 1U : 0U;
    if (holds || !known.facts.alive) continue;
    awaited = true;
    progress.copying |= known.grant && (known.grant->copying || known.grant->waits);
  }
  std::ranges::sort(progress.holders);
  progress.durable = voters >= quorum_copies();
  if (!awaited && progress.durable) progress.stage = Stage::kDone;
  return progress;
}

Outcome Leadership::begin_restore(Instant now) {
  Machine& m = *machine_;
  const std::string& node = m.settings.node;
  if (m.restore) return Machine::refused("a restore is under way at " + node);
  if (m.in_split()) return Machine::refused(std::string(kNotInSplit));
  if (m.lead) return Machine::refused(node + " is the primary");
  if (!m.follows(now)) return Machine::refused("there is no primary: " + m.view.why);
  if (!m.votes()) return Machine::refused(node + " does not vote");
  if (!m.in_sync()) return Machine::refused(node + " is not in sync with the primary");
  if (!m.redis.trouble.empty()) return Machine::refused(node + ": " + m.redis.trouble);
  m.restore = Machine::Restore{};
  m.restore->run_id = m.redis.run_id;
  m.restore->wish = ++m.next_wish;
  m.state.restoring = m.dirty = true;
  m.settle(now);
  return Done{};
}

void Leadership::commit_restore(Instant now, std::string_view replid) {
  Machine& m = *machine_;
  if (!m.restore) return;
  m.restore->replid = replid;
  m.restore->next_ask = now;
  m.restore->ask_until = now + Duration{m.times.patience.ms * kRestoreAsks};
  m.settle(now);
}

void Leadership::end_restore(Instant now) {
  machine_->restore.reset();
  machine_->settle(now);
}

RestoreProgress Leadership::restore_progress(Instant now) const {
  const Machine& m = *machine_;
  if (!m.restore) return {RestoreProgress::Stage::kFailed, "no restore is under way"};
  return m.is_restoring() ? m.restore_asking(now) : m.restore_spreading(now);
}

}  // namespace azimuth
