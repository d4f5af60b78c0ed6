// Keeps the records from which a later election learns what is at stake if it goes on without
// absent voters (../absent_voters.md). Those in MembersState change rarely, because a save that
// hangs costs a node its vote.
#include <algorithm>
#include <utility>

#include "health/leadership/consensus/consensus.h"

namespace azimuth {
namespace {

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

void Consensus::learn_writes(const Renew& renew) {
  MembersState& own = state.members;
  // After an upgrade the past is unknown, but the leader knows its own epoch.
  if (own.quorum_epoch == kAnyEpoch) own.quorum_epoch = renew.epoch - 1;
  own.quorum_epoch = std::max(own.quorum_epoch, std::min(renew.writes.quorum_epoch, renew.epoch));
  raise_stale_below(renew.writes.stale_below);
  if (renew.ready) note_leader_offset(renew.offset, renew.writes.recent_bytes);
}

// --- which data is stale -------------------------------------------------------------------------

void Consensus::note_leader_offset(std::uint64_t offset, std::uint64_t recent_bytes) {
  const std::uint64_t lag = std::max(kStaleLagBytes, recent_bytes);
  const Fork* const fork = fork_of(state.accepted);
  if (fork == nullptr || in_split() || offset <= lag) return;
  raise_stale_below(
      position_of(state.forks, fork->replid, offset - lag, {}, -1).value_or(Position{}));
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
