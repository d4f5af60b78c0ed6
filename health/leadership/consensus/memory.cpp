// Maintains MembersState, which is what a node saves about the other nodes. An election uses it to
// wait only for the members that may hold acknowledged writes.
#include <algorithm>

#include "health/leadership/consensus/consensus.h"

namespace azimuth {

void Consensus::memory_progress(Instant now) {
  if (!view.leader.empty()) {
    awaits_since_ = now;
    reported_ = {};
  }
  if (in_sync()) {
    in_sync_at_ = now;
    news.counted_to = {};
  }
  // After a restart, this node waits for the saved lease length before it votes. So that length
  // must be at least as long as any unexpired grant. Save an increased lease_ms at once, but a
  // decreased one only after the grants from before the restart have expired.
  std::uint32_t& saved = state.members.lease_ms;
  if (saved < times.lease.ms || (saved > times.lease.ms && now >= resting_until))
    saved = static_cast<std::uint32_t>(times.lease.ms);
  forget([&](const std::string& node) {
    const PeerFacts& its = known_of(node).facts;
    const bool is_client_node = its.alive && !its.takes_part() && !state.electorate.has(node);
    return is_client_node || is_out(node);
  });
  for (const auto& [node, known] : peers) {
    const PeerFacts& its = known.facts;
    if (its.alive && (its.member ? its.has_state : its.wants_vote)) remember(node, its.member);
  }
  watch_persistence(now);
  watch_quorum_use(now);
  if (!leading(now) || in_split()) return;
  if (lead->ready) {
    watch_checkpoints(now);
    watch_behind(now);
    watch_confirmed_writes(now);
    watch_missed_writes(now);
  }
  // note_committed() causes a disk write, which would delay the failover. So a new leader first
  // waits until it has `settled`. That takes one round of Renews after the election's last save.
  const bool settled = state.electorate.voters.size() == 1 ||
                       now >= later_of(lead->since, last_saving_) + times.renew;
  if (settled && committed()) note_committed();
}

// --- members and witnesses -----------------------------------------------------------------------

void Consensus::remember(std::string_view node, bool has_redis) {
  MembersState& members = state.members;
  std::vector<std::string>& names = has_redis ? members.with_redis : members.witnesses;
  const auto at = std::ranges::lower_bound(names, node);
  if ((at != names.end() && *at == node) || state.electorate.removes(node)) return;
  std::erase(has_redis ? members.witnesses : members.with_redis, node);
  if (names.size() < kRememberedMax) names.emplace(at, node);
}

void Consensus::forget(const std::function<bool(const std::string&)>& is_gone) {
  std::erase_if(state.members.with_redis, is_gone);
  std::erase_if(state.members.witnesses, is_gone);
  reported_.forget(is_gone);
}

// --- checkpoints ---------------------------------------------------------------------------------

// Updates `checkpoints_from` when the primary starts or stops writing checkpoints. The record that
// it has stopped must reach a majority's disks before any write without a checkpoint is
// acknowledged. Otherwise an election would trust checkpoints that do not cover all writes.
void Consensus::watch_checkpoints(Instant now) {
  Position& from = state.members.checkpoints_from;
  const Position last = redis.last_checkpoint;
  if (from == kNoLimit ? last.epoch != lead->epoch : last != kNoLimit) return;
  from = last;
  lead->next_round = now;
  if (from != kNoLimit) return;
  lead->allows_quorum = false;
  lead->checkpoints_ceased = now;
}

// --- voters that are behind ----------------------------------------------------------------------

// Records the voters that have fallen behind, in two steps. First, `quorum` writes stop counting
// the voter's copy. Then the leader saves the primary's offset in `behind`. This record tells an
// election that no later write relies on the voter. So the record must be erased before the voter's
// copy counts again (invariant I3).
void Consensus::watch_behind(Instant now) {
  std::vector<Behind>& behind = state.members.behind;
  std::erase_if(behind, [&](auto& one) { return !state.electorate.has(one.node); });
  for (const std::string& voter : other_voters()) {
    Peer& known = *peer(voter);
    const Duration wait = known.facts.alive ? times.ballot : times.grace;
    if (now < known.in_sync_at + wait) {
      known.uncounted.reset();
      std::erase_if(behind, [&](const Behind& one) { return one.node == voter; });
    } else if (!known.facts.member || now < lead->since + wait) {
      continue;
    } else if (!known.uncounted) {
      known.uncounted = now;
    } else if (redis.asked.at > *known.uncounted + times.again && counted_to(voter) == Position{}) {
      // Record the primary's last checkpoint rather than its offset, if possible. A Redis that
      // restarts from its file can prove only that it has a checkpoint. The offset may lie beyond
      // every checkpoint, because replication pings advance it too.
      const Position last = redis.last_checkpoint;
      behind.push_back(
          {voter, last.epoch == lead->epoch ? last : Position{lead->epoch, redis.offset}});
    }
  }
}

Position Consensus::counted_to(std::string_view node) const {
  const auto found = std::ranges::find(state.members.behind, node, &Behind::node);
  return found == state.members.behind.end() ? Position{} : found->counted_to;
}

// --- a data_dir that was restored from an old copy -----------------------------------------------

void Consensus::note_committed() {
  std::vector<VersionRange>& ranges = state.members.committed;
  const std::uint64_t version = state.electorate.version;
  if (!ranges.empty() && ranges.back().last >= version) return;
  std::vector<std::string> names = state.electorate.voters;
  names.push_back(settings.node);
  const auto own = static_cast<std::uint32_t>(digest(names));
  if (!ranges.empty() && ranges.back().digest == own && ranges.back().last + 1 == version) {
    ranges.back().last = version;
  } else {
    if (ranges.size() == kVersionRangesMax) ranges.erase(ranges.begin());
    ranges.push_back({version, version, own});
  }
}

// An electorate (a list of voters) is committed once a majority has saved it. Returns whether
// another node's electorates conflict with the committed ones that this node knows. A leader with
// such a conflict was elected by voters with outdated disks. Following that leader would erase
// writes (I5).
bool Consensus::contradicts(const Electorate& electorate,
                            const std::vector<VersionRange>& committed) const {
  if (defective(Defect::kAnyLeaderFollowed)) return false;
  const bool replaces = electorate.version != 0 && electorate.newer_than(state.electorate);
  return std::ranges::any_of(state.members.committed, [&](const VersionRange& own) {
    const auto differs = [&](const VersionRange& its) {
      return its.first <= own.last && own.first <= its.last && its.digest != own.digest;
    };
    return (replaces && electorate.version <= own.last) || std::ranges::any_of(committed, differs);
  });
}

// Detects that data_dir was restored from an old copy ("put back"). The sign is that this node is
// the only voter in its saved state, but a message lists other voters. Only this node can have
// added them, so it has forgotten doing so. The node then acts as a voter that has lost its state.
void Consensus::notice_put_back(Instant now, std::string_view from, const Electorate& electorate) {
  std::vector<VersionRange>& own = state.members.committed;
  if (own.size() != 1 || electorate.version < own.front().first || !is_self(state.leader)) return;
  const std::vector<std::string> alone{settings.node};
  if (state.electorate.voters != alone || electorate.voters == alone) return;
  if (defective(Defect::kAnyLeaderFollowed)) return;
  const std::string reason =
      "the data_dir of " + settings.node + " is from before " + std::string(from) + " had a vote";
  event("put_back", reason, LogLevel::kWarn);
  end_lead(now, reason);
  ballot_.reset();
  own.clear();
  state.electorate = electorate;
  state.forgetful = true;
}

std::string ConsensusState::put_back_in_words() const {
  return settings.node + " does not follow " + put_back.node +
         ", as they remember different elections: a data_dir was put back in time. Stop the nodes "
         "that are from the old copy, and start them without their group.state";
}

}  // namespace azimuth
