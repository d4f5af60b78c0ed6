// The electorate is the set of voters. This file computes how many copies a `quorum` write needs,
// adds or removes one voter at a time, and replaces lost voters (../lost_voters.md).
#include <algorithm>
#include <iterator>
#include <type_traits>
#include <utility>

#include "health/leadership/consensus/consensus.h"

namespace azimuth {

std::vector<std::string> ConsensusState::other_voters() const {
  std::vector<std::string> others = state.electorate.voters;
  std::erase(others, settings.node);
  return others;
}

std::vector<std::string> ConsensusState::witnesses_of(const Electorate& electorate) const {
  std::vector<std::string> witnesses = electorate.voters;
  std::erase_if(witnesses, [&](const std::string& voter) {
    if (is_self(voter)) return settings.has_redis;
    return !std::ranges::binary_search(state.members.witnesses, voter) &&
           known_of(voter).facts.member;
  });
  return witnesses;
}

// How many voters of `electorate` must hold a `quorum` write, including the primary if it votes.
std::size_t ConsensusState::copies_for(const Electorate& electorate) const {
  return azimuth::copies_for(electorate,
                             electorate.voters.size() - witnesses_of(electorate).size());
}

// Returns the old and the new electorate while the voters change, since an election may use either
// one. At other times, returns the present electorate twice.
std::pair<const Electorate&, const Electorate&> ConsensusState::electorates() const {
  if (change) return {state.electorate, change->next};
  if (lead && lead->before && !committed()) return {*lead->before, state.electorate};
  return {state.electorate, state.electorate};
}

// How many copies a `quorum` write needs in all. copies_for() counts only voters. After a forced
// election, the leader may be a non-voter. Its copy is then needed beside those of the voters.
std::size_t ConsensusState::copies_beside(const Electorate& electorate) const {
  return copies_for(electorate) + (lead && !electorate.has(settings.node));
}

std::size_t ConsensusState::quorum_copies() const {
  const auto& [before, next] = electorates();
  return std::max(copies_beside(before), copies_beside(next));
}

// Returns the voters whose copies count for `quorum` writes. During a change, a voter counts only
// if it is in both electorates. The exception is an old electorate that needs just one copy.
// The primary provides that copy, so a new voter may then count at once.
std::vector<std::string> ConsensusState::counted() const {
  const auto& [before, next] = electorates();
  std::vector<std::string> nodes = next.voters;
  if (copies_beside(before) > 1)
    std::erase_if(nodes, [&, &old = before](const std::string& node) { return !old.has(node); });
  return nodes;
}

// --- changes -------------------------------------------------------------------------------------

bool ConsensusState::committed() const {
  const auto has_saved = [&](const std::string& voter) {
    const std::optional<Grant>& grant = known_of(voter).grant;
    return is_self(voter) ||
           (grant && grant->granted && grant->electorate_epoch == state.electorate.epoch &&
            grant->electorate_version == state.electorate.version);
  };
  return std::cmp_greater_equal(std::ranges::count_if(state.electorate.voters, has_saved),
                                state.electorate.majority());
}

bool ConsensusState::may_propose() const {
  return lead && (committed() || defective(Defect::kTwoVotersAtOnce));
}

void Consensus::propose(Instant now, Electorate next) {
  std::vector<std::string> differing;
  std::ranges::set_symmetric_difference(next.voters, state.electorate.voters,
                                        std::back_inserter(differing));
  if (!leads_undisturbed(now) || !may_propose() || change || differing.size() > 1) return;
  next.epoch = lead->epoch;
  next.version = state.electorate.version + 1;
  change = Change{std::move(next), differing.empty() ? std::string() : differing.front(), now};
}

bool Consensus::complete_change(Instant now) {
  if (!change || !leads_undisturbed(now) || !may_propose()) return false;
  if (!change->node.empty()) {
    if (!copies_are_there(now)) return false;
    event("voters", listed(change->next.voters));
  }
  lead->before = std::exchange(state.electorate, change->next);
  change.reset();
  lead->next_round = now;
  return true;
}

// Whether enough voters of the next electorate hold all writes acknowledged before the change.
// Later writes need no check, because they already wait for the new number of copies.
bool Consensus::copies_are_there(Instant now) {
  // First set `copied_at` to this Redis's offset, read after the proxy was told of the change.
  // A voter that has reached that offset holds every write acknowledged before the change.
  if (!change->copied_at) {
    if (!change->told_at || redis.asked.at <= *change->told_at) return false;
    change->copied_at = redis.offset;
    change->counted_from = now;
  }
  std::size_t copies = change->next.has(settings.node) ? 1 : 0;
  std::size_t live = copies;
  bool fit = true;
  for (const auto& [node, known] : peers) {
    // Count a node only if it has granted a lease renewal that was sent after `copied_at` was set
    // above.
    const bool answers = known.grant && known.grant->granted && known.heard > change->counted_from;
    const bool copied = answers && known.grant->has_redis && known.grant->in_sync &&
                        known.grant->offset >= *change->copied_at;
    if (answers && change->next.has(node)) ++live;
    if (copied && change->next.has(node)) ++copies;
    // Add a voter only once it holds all earlier writes, or a majority could lack one of them.
    if (node == change->node && known.facts.member && change->next.has(node)) fit = copied;
  }
  return fit && copies >= copies_for(change->next) && live >= change->next.majority();
}

bool ConsensusState::has_forgotten(std::string_view node, const Peer& known,
                                   bool is_to_vote) const {
  if (!known.grant || !known.grant->forgetful) return false;
  return state.electorate.has(node) ||
         (known.facts.alive && is_to_vote && !state.electorate.removes(node));
}

// Lets a voter vote again after it has lost its saved state. The voter may have forgotten a
// promise, so two things must happen first. Every ballot that could count that promise must time
// out. After that, a majority must elect a leader in a later epoch without this voter.
void Consensus::readmit(Instant now) {
  if (!leads_undisturbed(now)) return;
  // Use the longest lease of any node, since a ballot's timeout depends on its coordinator's lease.
  Duration longest = times.lease;
  for (const auto& [node, known] : peers)
    if (known.grant) longest = std::max(longest, {known.grant->lease_ms});
  const Duration readmission = LeaseTimes(longest).readmission;
  std::vector<Peer*> due;
  for (auto& [node, known] : peers) {
    if (!has_forgotten(node, known, should_vote(node))) continue;
    if (known.readmitted == known.forgetful_boot) continue;
    if (now - known.heard > times.lease || now < known.forgetful_since + readmission) continue;
    due.push_back(&known);
  }
  if (due.empty()) return;
  // No new election is needed if the one that made this node the leader began late enough: after
  // all ballots that could count a forgotten promise had timed out.
  const auto has_expired = [&](const Peer* known) {
    return lead->balloted >= known->forgetful_since + readmission;
  };
  if (std::ranges::all_of(due, has_expired)) {
    for (Peer* known : due) known->readmitted = known->forgetful_boot;
    lead->next_round = now;
    return;
  }
  if (now >= may_re_elect_at()) re_elect(now, "a voter has lost its state, and is admitted anew");
}

// --- eras ----------------------------------------------------------------------------------------

// Two nodes must not pick the same era. So the choice depends on a hash of the ids of all nodes
// that this node knows. Two nodes may know the same ids, so each node also adds its own index among
// the sorted ids.
std::uint64_t ConsensusState::draw_era(std::uint64_t after) const {
  std::vector<std::string> everybody{settings.node};
  for (const auto& [node, known] : peers) everybody.push_back(node);
  std::ranges::sort(everybody);
  const auto place = std::ranges::find(everybody, settings.node) - everybody.begin();
  return next_era(after, digest(everybody) + static_cast<std::uint64_t>(place));
}

// Moves the cluster above `followed_`, the highest epoch that a client node (sidecar) has followed.
// Client nodes refuse lower epochs. An election is usually enough. But if `followed_` is the last
// epoch of an era (era.h), a new era must begin.
void Consensus::outrun_sidecars(Instant now) {
  const std::string_view reason =
      "client nodes have followed a later epoch, of a cluster before this one";
  if (followed_ != era_end(followed_)) return re_elect(now, reason);
  Electorate same = state.electorate;
  same.epoch = same.version = draw_era(followed_);
  end_lead(now, reason);
  enter_era(now, same);
}

// Enters a new era with `electorate` as its voters. Two rules prevent a second leader. This node
// stops granting the old leader's lease. It also waits for its last grant to expire before it
// votes.
void Consensus::enter_era(Instant now, const Electorate& electorate) {
  end_lead(now, "an operator has given up the voters");
  ballot_.reset();
  pending_.reset();
  search_ = {.next = now};
  ballots_failed_ = 0;
  absence_.reset();
  why = {};
  adopt(electorate);
  forget([&](const std::string& node) { return !alive(node); });
  state.promised = std::max(state.promised, era_of(electorate.version));
  state.promised_to.clear();
  see(state.promised);
  event("voters_replaced", "the voters are " + listed(electorate.voters));
}

// Reads the sender's era from `electorate.version`. That works because the versions in a new era
// start at that era's first epoch. The message's `epoch` would be unreliable: an older release can
// send an epoch of a later era while it still has the old voters.
bool Consensus::meets_era(Instant now, std::string_view from, const GroupMessage& message) {
  if (!in_group()) return true;
  const auto check = [&](const auto& got) {
    if constexpr (requires { got.electorate, got.founding; }) {
      if (is_foreign(from, got.founding)) return true;
      const std::uint64_t its = era_of(got.electorate.version);
      if (got.electorate.version != 0 && its < era_of(state.electorate.version)) return false;
      if (its > era()) enter_era(now, got.electorate);
      if constexpr (requires { got.epoch; }) return era_of(got.epoch) <= era();
    } else if constexpr (std::is_same_v<decltype(got), const SplitRenew&>) {
      return era_of(got.renew.epoch) <= era();
    }
    return true;
  };
  return std::visit(check, message);
}

// Sends the electorate to each node whose gossip shows an earlier era. Such a node may have missed
// the start of the new era. It may also be a voter that was declared lost and has come back.
void Consensus::era_progress(Instant now) {
  const std::uint64_t own = era_of(state.electorate.version);
  if (own == 0 || now < next_era_news_) return;
  const auto tell = [&](const std::string& node, const PeerFacts& facts) {
    if (!facts.alive || !facts.has_state || facts.epoch >= own) return;
    send(node, NewEra{state.electorate, state.founding});
    next_era_news_ = now + times.renew;
  };
  for (const auto& [node, known] : peers) tell(node, known.facts);
  for (const auto& [node, facts] : returned) tell(node, facts);
}

}  // namespace azimuth
