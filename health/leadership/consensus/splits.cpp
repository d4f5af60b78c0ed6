// Lets a side of a network split elect a leader without a majority (`partition = "merge"`). See
// ../splits.md.
#include <algorithm>
#include <string>
#include <tuple>
#include <utility>

#include "conf/limits.h"
#include "health/leadership/consensus/consensus.h"
#include "health/leadership/consensus/report.h"

namespace azimuth {
namespace {

// Returns a number that keeps the sides of a network split from choosing the same epoch. It
// includes the index of `node` among the voters. Two sides may have different lists of voters, and
// thus the same index, so it also includes a hash of the list.
std::uint64_t side_number(const Electorate& electorate, std::string_view node) {
  if (defective(Defect::kSidesShareEpoch)) return 0;
  const auto& voters = electorate.voters;
  const auto place = static_cast<std::uint64_t>(std::ranges::find(voters, node) - voters.begin());
  return digest(voters) % (kSplitSides / kVotersMax) * kVotersMax + place;
}

}  // namespace

// --- the choice of a leader ----------------------------------------------------------------------

bool Consensus::is_cut_off(Instant now) const {
  if (!settings.splits || !in_group() || removed() || hears_majority()) return false;
  return refused.empty() && !ballot_ && busy(now, {}, 0).ms == 0;
}

void Consensus::split_progress(Instant now) {
  if (!is_cut_off(now)) {
    if (in_split()) {
      end_lead(now, !settings.splits  ? "partition is now \"pause\""
                    : refused.empty() ? "a majority of the voters answers again"
                                      : "a member of a refused release answers");
    }
    side_.cut_off_since = side_.claims_since = kNever;
    return;
  }
  side_.cut_off_since = earlier_of(side_.cut_off_since, now);
  if (lead) return;
  const std::optional<Claim> claim = follows(now) ? std::nullopt : own_claim(now);
  if (!claim) {
    side_.claims_since = kNever;
    return;
  }
  side_.claims_since = earlier_of(side_.claims_since, now);
  if (now >= side_.next_claim) {
    side_.next_claim = now + times.renew;
    for (const std::string& voter : other_voters())
      if (alive(voter)) send(voter, *claim);
  }
  if (now >= side_.cut_off_since + times.split && now >= side_.claims_since + times.claims &&
      now >= side_.outbid_until)
    lead_split(now);
}

// Returns this node's offer to lead its side of the network split, or nullopt if it cannot lead.
std::optional<Claim> Consensus::own_claim(Instant now) const {
  if (!votes() || !intact() || !redis.trouble.empty() || leaving || now < reluctant_until_)
    return std::nullopt;
  if (redis.diverged || (redis.priority_zero && !redis.master)) return std::nullopt;
  if (is_beyond_era(highest_ + kEraReserve)) return std::nullopt;
  // Do not lead if this Redis is a former primary that a majority has since replaced. Its
  // unreplicated writes may already be partly merged into the new primary, so this Redis must not
  // take further writes.
  const std::uint64_t wrote = redis.master ? epoch_of(history(), redis.replid) : 0;
  if (wrote != 0 && wrote < majority_epoch(state)) return std::nullopt;
  const std::optional<Position> at = own_position();
  if (!at || !with_room_for_split(history(), *at)) return std::nullopt;
  return Claim{state.promised, base_of(history(), *at), at->offset, redis.master, state.founding};
}

void Consensus::on_claim(Instant now, std::string_view from, const Claim& claim) {
  if (is_foreign(from, claim.founding)) return;
  see(claim.promised);
  const auto rank = [](const Claim& of) { return std::tie(of.base, of.offset, of.primary); };
  const std::optional<Claim> own = own_claim(now);
  if (!own || rank(claim) > rank(*own) || (rank(claim) == rank(*own) && from < settings.node))
    side_.outbid_until = now + times.lease;
}

// Makes this node the leader of its side of a split. The first call promises a new epoch, which
// makes Redis block writes. A later call takes the lead, once Redis's offset can no longer change.
void Consensus::lead_split(Instant now) {
  if (!pending_ || !is_split_epoch(pending_->prepare.epoch)) {
    Prepare own;
    own.epoch = highest_ = next_split_epoch(highest_, side_number(state.electorate, settings.node));
    promise(now, settings.node, own);
  } else if (redis.done == OrderKind::kFence && redis.done_epoch == state.promised) {
    start_leading(now, state.promised, state.intact_run_id, false);
  }
}

// --- a follower ----------------------------------------------------------------------------------

void Consensus::on_split_renew(Instant now, std::string_view from, const Renew& renew) {
  if (!is_cut_off(now)) return;
  // When two minority sides of a network split meet, the leader with the later epoch stays the
  // leader. Drop the other leader's Renew silently, because a Refuse would make that leader try
  // again with a higher epoch.
  if (renew.epoch < state.promised && (lead || follows(now))) return;
  // A node stores at most two fork tables: `forks` and `kept`. To make room for a new table, the
  // node must drop the one that does not describe its Redis's data. Only a ready Redis shows which
  // table that is. So until Redis is ready, ignore a Renew that brings a new table.
  const bool brings_table = !renew.forks.empty() && renew.forks != state.forks;
  if (brings_table && !state.split.kept.empty() && !ready_redis()) return;
  on_renew(now, from, renew);
}

// Whether the local Redis may replicate from this side's leader without losing data. If not, Redis
// refuses writes until a majority has a leader again. The node still serves clients.
bool Consensus::may_follow_split() {
  if (side_.joined == state.accepted || defective(Defect::kSplitOverwrites)) return true;
  if (!ready_redis() || redis.done != OrderKind::kFence || redis.done_epoch != state.accepted)
    return false;
  const Position base = base_of(state.forks, {state.accepted, 0});
  if (const std::optional<Position> at = own_position()) {
    const bool wrote = state.split.wrote || epoch_of(history(), redis.replid) != 0;
    if ((redis.master && wrote) || base_of(history(), *at) > base) return false;
  } else if (!redis.empty) {
    return false;
  }
  side_.joined = state.accepted;
  return true;
}

// --- the saved record of epochs ------------------------------------------------------------------

void Consensus::accept(std::uint64_t epoch, std::string_view leader) {
  state.members.quorum_epoch = std::min(state.members.quorum_epoch, majority_epoch(state));
  SplitState& split = state.split;
  if (is_split_epoch(epoch) && !in_split()) {
    split.accepted = state.accepted;
    split.led = is_self(state.leader);
    split.wrote = split.wrote || split.led;
    event("split_began",
          "no majority of the voters " + listed(state.electorate.voters) + " answers; " +
              std::string(leader) + " takes this side's writes",
          LogLevel::kWarn);
  } else if (!is_split_epoch(epoch) && in_split()) {
    split.accepted = 0;
    event("split_ended", std::string(leader) + " is the primary of a majority");
  }
  split.led = split.led && is_split_epoch(epoch) && is_self(leader);
  state.members.behind.clear();
  tell_removals_from(last_now);
  state.accepted = epoch;
  state.leader = leader;
}

// Adopts the leader's fork table. The new table may describe a different history than the old one.
// That happens after a restore, after the election of a Redis that loaded an AOF, or if the
// winner's data branched off in an earlier epoch.
//
// The old table then goes into `kept` until the local Redis has synced. Redis's data thus keeps a
// position, which an election needs if the new leader's data is lost first. The data of a failed
// restore gets no position.
void Consensus::take_forks(const std::vector<Fork>& forks, bool restored) {
  const bool lacks_last = !state.forks.empty() && epoch_of(forks, state.forks.back().replid) == 0;
  const auto is_shared = [&](const Fork& old) { return epoch_of(forks, old.replid) != 0; };
  const bool branches = !state.forgetful && std::ranges::any_of(state.forks, is_shared);
  const bool parts = restored || (lacks_last && (forks.size() == 1 || branches)) ||
                     state.split != SplitState{} || ends_in_split(state.forks) ||
                     ends_in_split(forks);
  if (parts && settings.has_redis) state.split.kept = history();
  state.forks = forks;
}

// Records the epoch that this node leads, once its Redis is promoted.
void Consensus::add_fork(std::vector<Fork> forks, const std::optional<Position>& from) {
  if (in_split() && from) forks = with_room_for_split(forks, *from).value_or(forks);
  const Fork fork{state.accepted, redis.replid, from ? from->offset : 0};
  state.forks = forked(std::move(forks), from, fork);
  state.split.kept.clear();
  state.split.wrote = in_split();
  state.restoring = false;
}

// Forgets the previous fork table (`kept`) once Redis is in sync, since Redis then holds only the
// leader's data.
void Consensus::note_rejoined() {
  if (lead || !in_sync()) return;
  state.split.kept.clear();
  state.split.wrote = false;
}

}  // namespace azimuth
