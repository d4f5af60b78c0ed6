// Keeps the records from which a later election learns what is at stake if it goes on without
// absent voters (../absent_voters.md). Those in MembersState change rarely, because a save that
// hangs costs a node its vote.
#include <algorithm>
#include <utility>

#include "health/leadership/consensus/consensus.h"

namespace azimuth {
namespace {

// Workers repeat on_quorum_awaited() only now and then, and Redis's state arrives later still. So a
// checkpoint that is confirmed within this time after that call may have released a reply.
constexpr Duration kConfirmedWithin = seconds(1);

// Returns the position that a file must show to hold all that the local Redis has acknowledged. An
// AOF can show only its last checkpoint, so that is enough if it is known and covers those writes.
Position acknowledged_to(const ConsensusState& node, Position checkpoint) {
  const bool is_covered = node.redis.checkpoints_read_at == node.redis.offset &&
                          checkpoint >= node.state.members.checkpoints_from;
  return is_covered ? checkpoint : node.own_position().value_or(kNoLimit);
}

}  // namespace

// --- whether the cluster has `quorum` writes -----------------------------------------------------

void Consensus::on_quorum_awaited(Instant now) {
  quorum_awaited_ = now;
  if (!lead || lead->allows_quorum) return;
  lead->next_round = now;
  settle(now);
}

// Every later election hears one of the majority that has saved `quorum_epoch`, and any gap in the
// checkpoints. A voter of release 0.5.0 counts without saving, since it always reports kAnyEpoch.
void Consensus::watch_quorum_use(Instant now) {
  if (lead && defective(in_split() ? Defect::kQuorumInSplit : Defect::kQuorumUseUnsaved))
    lead->allows_quorum = true;
  if (!lead || lead->allows_quorum || in_split()) return;
  std::uint64_t& own = state.members.quorum_epoch;
  const bool expects = settings.expects_quorum || now < quorum_awaited_ + kExpectQuorumFor;
  // A restore that has succeeded counts as a `quorum` write.
  if (expects || is_restoring()) own = lead->epoch;
  std::size_t saved = state.electorate.has(settings.node) ? 1 : 0;
  for (const std::string& voter : state.electorate.voters) {
    const std::optional<Grant>& grant = known_of(voter).grant;
    if (!grant || !grant->granted) continue;
    // This leader may have missed an epoch, and must pass its record on to future voters.
    if (grant->quorum_epoch != kAnyEpoch) own = std::max(own, grant->quorum_epoch);
    if (grant->quorum_epoch >= lead->epoch && known_of(voter).heard > lead->checkpoints_ceased)
      ++saved;
  }
  lead->allows_quorum = own >= lead->epoch && saved >= state.electorate.majority();
}

WriteRecord Consensus::writes_so_far(Instant now) const {
  const std::uint64_t before =
      lead->offsets.last() != nullptr ? lead->offsets.at({now.ms - kStaleLag.ms}) : redis.offset;
  return {state.members.quorum_epoch, stale_below_, redis.offset - std::min(before, redis.offset)};
}

void Consensus::learn_writes(const Renew& renew, bool is_newest) {
  MembersState& own = state.members;
  // After an upgrade the past is unknown, but the leader knows its own epoch.
  if (own.quorum_epoch == kAnyEpoch) own.quorum_epoch = renew.epoch - 1;
  own.quorum_epoch = std::max(own.quorum_epoch, std::min(renew.writes.quorum_epoch, renew.epoch));
  raise_stale_below(renew.writes.stale_below);
  if (renew.ready) note_leader_offset(renew.offset, renew.writes.recent_bytes);
  if (!is_newest) return;
  // Only the leader knows what is no longer true, so its record replaces this node's. But a leader
  // that has restarted may have forgotten its last seconds.
  const Position confirmed = std::exchange(stale_record_, renew.stale).confirmed;
  if (confirmed.epoch == renew.epoch)
    stale_record_.confirmed = std::max(confirmed, renew.stale.confirmed);
}

// --- whether an epoch has only `quorum` writes (health/history/quorum_only.md) -------------------

void Consensus::on_async_write(Instant now, std::uint64_t epoch) {
  if (!knows_only_quorum(epoch)) return;
  async_use.heard = true;
  if (!lead) return;
  // A Grant names its Renew by the millisecond, and one may have been sent in this one.
  lead->async_since = now;
  lead->next_round = earlier_of(lead->next_round, now + milliseconds(1));
  settle(now);
}

bool ConsensusState::has_told_async() const {
  if (!lead || lead->async_since == kNever) return false;
  const auto told = std::ranges::count_if(state.electorate.voters, [&](const std::string& voter) {
    return is_self(voter) || known_of(voter).granted > lead->async_since;
  });
  return std::cmp_greater_equal(told, state.electorate.majority());
}

void Consensus::learn_async_use(Instant now, const Renew& renew) {
  // Just after a restart, this Renew may be older than one that the previous process has granted.
  const bool may_be_late = now < resting_until && renew.epoch <= promised_before_start_;
  if (renew.only_quorum && (may_be_late || async_use.epoch == renew.epoch)) return;
  async_use = {renew.epoch, !renew.only_quorum};
}

// --- which data is stale -------------------------------------------------------------------------

void Consensus::note_leader_offset(std::uint64_t offset, std::uint64_t recent_bytes) {
  const std::uint64_t lag = std::max(kStaleLagBytes, recent_bytes);
  const Fork* const fork = fork_of(state.accepted);
  if (fork == nullptr || in_split() || offset <= lag) return;
  raise_stale_below(
      position_of(state.forks, fork->replid, offset - lag, {}, -1).value_or(Position{}));
}

void Consensus::note_stored_checkpoint(Instant now) {
  if (redis.stored_checkpoint.epoch != lead->epoch || in_split()) return;
  lead->stored.add(now, redis.stored_checkpoint.offset, kStaleLag);
  stale_record_.aged = {lead->epoch, lead->stored.at({now.ms - kStaleLag.ms})};
}

// A winner that lacks a confirmed write was elected by force, by a restore, or because every member
// had lost that write. No later election can get it back by waiting.
void Consensus::inherit_stale_record() {
  const Position held = lead->from ? base_of(lead->history, *lead->from) : checkpoint();
  if (held < stale_record_.confirmed && !in_split()) stale_record_.confirmed = {};
}

// Records a checkpoint rather than an offset, because an AOF can show nothing else. As many members
// hold it as any `quorum` write, so whoever is proven to have all those writes has it too.
void Consensus::watch_confirmed_writes(Instant now) {
  if (lead->allows_quorum && now < quorum_awaited_ + kConfirmedWithin &&
      redis.confirmed_checkpoint.epoch == lead->epoch)
    stale_record_.confirmed = std::max(stale_record_.confirmed, redis.confirmed_checkpoint);
}

// A voter is out of sync while watch_behind() does not count it. Its span grows only from one
// missed write to the next, so neither the time after the last write counts, nor the time without
// a leader.
void Consensus::watch_missed_writes(Instant now) {
  std::vector<MissedWrites>& missed = stale_record_.missed;
  std::erase_if(missed, [&](const MissedWrites& one) {
    const Peer& known = known_of(one.node);
    if (is_self(one.node) || !state.electorate.has(one.node) || !known.facts.member) return true;
    if (known.uncounted || !known.grant || !known.grant->in_sync) return false;
    return position_of(state.forks, redis.replid, known.grant->offset, {}, -1) >= one.up_to;
  });
  const OffsetTrail::Sample previous =
      lead->writes.last() != nullptr ? *lead->writes.last() : OffsetTrail::Sample{kLongAgo, 0};
  if (redis.last_write.epoch != lead->epoch || redis.last_write.offset <= previous.offset) return;
  lead->writes.add(now, redis.last_write.offset, kStaleSpan);
  const Position long_ago{lead->epoch, lead->writes.at({now.ms - kStaleSpan.ms})};
  for (const std::string& voter : other_voters()) {
    const Peer& known = known_of(voter);
    if (!known.uncounted || !known.facts.member) continue;
    const auto its = std::ranges::find(missed, voter, &MissedWrites::node);
    if (its == missed.end()) {
      missed.push_back({voter, redis.last_write});
      continue;
    }
    its->up_to = its->is_long() ? std::max(its->up_to, long_ago) : redis.last_write;
    if (previous.at >= *known.uncounted)
      its->span_ms += static_cast<std::uint64_t>((now - previous.at).ms);
  }
}

// --- what the disks hold -------------------------------------------------------------------------

// A record about the local files is erased before Redis acknowledges again. SaveBarrier sees to
// that, since it holds back the order to follow, and the view in which a leader is ready.
void Consensus::watch_persistence(Instant now) {
  MembersState& own = state.members;
  // The pilot reads the last checkpoint only after the stop.
  if (has_stopped_ && intact() && !redis.spared && !in_split())
    own.stopped_at = std::min(own.stopped_at, acknowledged_to(read(), checkpoint()));
  if (has_stopped_ || (lead ? !lead->ready : !follows(now))) return;
  own.stopped_at = kNoLimit;
  if (ready_redis() && !redis.syncs_each_write && !defective(Defect::kAnyAofIsSynced)) {
    own.synced_from = kNoLimit;
  } else if (intact() && !redis.aof_pending && !in_split()) {
    own.synced_from = std::min(own.synced_from, acknowledged_to(read(), checkpoint()));
  }

  bool all_known = !settings.has_redis || ready_redis();
  bool any_disk = ready_redis() && !redis.keeps_nothing;
  for (const std::string& member : own.with_redis) {
    const PeerFacts& its = known_of(member).facts;
    all_known = all_known && its.redis_ready;
    any_disk = any_disk || (its.redis_ready && !its.keeps_nothing);
  }
  own.diskless = !any_disk && (all_known || own.diskless);
}

}  // namespace azimuth
