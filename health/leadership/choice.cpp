// Chooses the winner of an election in three steps: narrow the bounds on what each member holds,
// rank the members, and look for an objection to the best one.
#include "health/leadership/choice.h"

#include <algorithm>
#include <format>
#include <functional>
#include <iterator>
#include <tuple>
#include <utility>

#include "conf/defects.h"
#include "conf/limits.h"
#include "health/leadership/consensus/entrants.h"

namespace azimuth {
namespace choosing {
namespace {

// The lower bound of data that is taken to be complete. Only kNoLimit is higher.
constexpr Position kEveryWrite{UINT64_MAX, UINT64_MAX - 1};

// A question, and what follows from all of its answers together. weigh() fills it in.
struct Contest : Question {
  // The latest epoch that any promise has accepted. If a majority has promised, no later epoch can
  // have had a lease.
  std::uint64_t last_epoch = 1;
  Position leader_at = {};                   // the last position that a leader has reported
  WriteRecord writes = {.quorum_epoch = 0};  // the latest that any promise knows
  StaleRecord stale = {};                    // all that the promises of `last_epoch` know
  const Entrant* rested = nullptr;  // the last leader, if it stopped in order and has its data
  Position most = {};               // the highest lower bound among the voters that may win
  bool whole = false;               // some voter is known to hold every `quorum` write
  const Entrant* best = nullptr;    // the top-ranked voter, if any Redis answers
  Entrants ahead = {};  // the non-voters that are known to hold more than `best`, fullest last
  bool awaits_nobody = false;  // no absent member can add more than a failover loses
};

// Whether the voter's Redis can be controlled, and has applied every write that it has received.
bool is_fit_to_lead(const Entrant& voter) {
  return obeys(voter) && voter.promise->diverged_at == Position{};
}

bool led_last(const Contest& c, const Entrant& one) {
  return one.promise != nullptr && one.promise->led == c.last_epoch;
}

// Whether `one` is the last leader, and its data reaches into its own epoch. That is not so at a
// winner that never led, or with a file from before the election.
bool has_own_epoch(const Contest& c, const Entrant& one) {
  return led_last(c, one) && one.at_least.epoch >= c.last_epoch;
}

// --- the bounds on what each member holds --------------------------------------------------------

// Lowers `counted_to` of the voters that the last leader has stopped counting.
void apply_behind(Contest& c, const std::vector<Behind>& records) {
  for (const Behind& record : records) {
    for (Entrant& one : c.entrants) {
      if (one.node == record.node && record.counted_to.epoch == c.last_epoch)
        one.counted_to = std::min(one.counted_to, record.counted_to);
    }
  }
}

// Whether a former leader has evidently lost data, because its Redis no longer reaches a position
// that it saved in Promise::behind.
bool is_short(const Entrant& leader) {
  const auto is_lost = [&](const Behind& record) { return record.counted_to > leader.at_least; };
  return leader.checkpoints_from != kNoLimit &&
         std::ranges::any_of(leader.promise->behind, is_lost);
}

// Whether `one` is the last leader, has stopped in order, and is back with its data.
bool has_rested(const Contest& c, const Entrant& one) {
  if (!one.votes || !one.has_data() || !led_last(c, one)) return false;
  return (one.promise->rested && !is_short(one)) || defective(Defect::kAnyLeaderAofWins);
}

// Whether the file of the `rested` leader is taken to hold every write, because neither an offset
// nor checkpoints can say. The file may have been truncated since the stop, so it is not trusted
// against an intact Redis or a later checkpoint.
bool is_taken_on_trust(const Contest& c, const Entrant& rested) {
  const Position least =
      rested.checkpoint != Position{} ? rested.checkpoint : Position{c.last_epoch, 0};
  const Entrants better = voters_where(c, [&](const Entrant& other) {
    return other.intact || (other.ends_at_checkpoint() && other.checkpoint > least);
  });
  const bool is_unrivalled = rested.checkpoints_from == kNoLimit && better.empty();
  return rested.is_unplaced() && (is_unrivalled || defective(Defect::kAnyLeaderAofWins));
}

// Returns how many bytes a Redis at `position` lags behind the last offset that a leader reported.
std::uint64_t behind(const Contest& c, Position position) {
  if (c.leader_at.epoch < position.epoch) return 0;
  std::uint64_t common = position.offset;
  for (const Fork& fork : c.forks) {
    if (fork.epoch > position.epoch && fork.epoch <= c.leader_at.epoch)
      common = std::min(common, fork.begin);
  }
  return c.leader_at.offset > common ? c.leader_at.offset - common : 0;
}

// Whether the voter must be passed over because its Redis has failed to apply a write (I15). That
// happens only if another, healthy Redis can be elected instead. The healthy Redis must have the
// failed write, and lag by at most kElectionLagBytesMax.
bool is_outdone(const Contest& c, const Entrant& voter) {
  const Position failed = voter.promise->diverged_at;
  const auto can_replace = [&](const Entrant& other) {
    return is_fit_to_lead(other) && other.has_data() &&
           other.at_least >= std::min(failed, voter.at_least) &&
           behind(c, other.at_least) <= kElectionLagBytesMax;
  };
  return failed != Position{} && voter.at_least != kEveryWrite &&
         !voters_where(c, can_replace).empty();
}

// Whether the voter may have acknowledged a `quorum` write that no candidate is known to hold.
bool is_uncertain(const Contest& c, const Entrant& voter) {
  return may_hold_data(voter) && !voter.intact && voter.counted_to > c.most;
}

// Whether the voters that satisfy `predicate` are too few to hold all copies of a `quorum` write.
bool are_too_few(const Question& q, const auto& predicate) {
  return voters_where(q, predicate).size() <
         copies_for(q.electorate, voters_where(q, may_hold_data).size());
}

// Whether the voters that answer hold every `quorum` write (I3), if those that satisfy `has_kept`
// have all that they acknowledged. Each such write is on the last leader, and on copies_for()
// members in total. So it is enough that the last leader has kept it, or that the other uncertain
// members are too few to hold all copies.
//
// This also holds across a change of voters. Older writes reach enough new voters before the change
// (copies_are_there()). Once only the new voters count, every majority knows of the change.
// Mistaking a witness for a member only makes the test stricter.
bool have_all(const Contest& c, bool Holding::*has_kept) {
  const auto has_kept_all = [&](const Entrant& one) {
    return one.*has_kept && (one.intact ? led_last(c, one) : has_own_epoch(c, one));
  };
  return !voters_where(c, has_kept_all).empty() ||
         are_too_few(c, [&](auto& one) { return is_uncertain(c, one) && !(one.*has_kept); });
}

// --- who holds the most data ---------------------------------------------------------------------

// Returns the voter's sort key; the highest key wins.
//
// `c.whole` breaks the following tie. Redis A has a known offset. Redis B was loaded from an AOF,
// and has the same position, but only as a lower bound. Normally B wins, since it may hold more. If
// `c.whole` is true, B's extra data includes no `quorum` write. A then wins, which spares the other
// members a full resync.
//
// A checkpoint survives FLUSHALL. So at equal positions, a Redis with keys wins.
auto rank(const Contest& c, const Entrant& voter) {
  const Promise& promise = *voter.promise;
  const bool unplaced = voter.is_unplaced(), preferred = voter.node == c.preferred;
  Position at = voter.at_least;
  if (defective(Defect::kCheckpointsIgnored) && at == voter.checkpoint) at = {};
  if (defective(Defect::kLineagesCompared)) at.epoch = 0;
  if (defective(Defect::kHandOverWithoutTarget) && preferred) at.epoch = UINT64_MAX;
  if (defective(Defect::kRestedSnapshotWins) && promise.rested && voter.is_placed())
    at = {UINT64_MAX, 0};
  const auto data = std::tuple(at, voter.has_data(), !promise.disk.emptied, unplaced != c.whole,
                               unplaced && led_last(c, voter), unplaced ? promise.accepted : 0);
  return std::tuple(data, obeys(voter), preferred, promise.apart, SIZE_MAX - voter.unreached,
                    !promise.reluctant, !promise.priority_zero, copied_by(c, voter),
                    voter.has_data() ? promise.led : 0, SIZE_MAX - voter.place);
}

// Returns the top-ranked of `voters`, or null if there are none. The lowest id wins a tie.
const Entrant* fullest(const Contest& c, const Entrants& voters) {
  if (voters.empty()) return nullptr;
  for (const Entrant* one : voters)
    if (one->is_unplaced() && !c.whole && defective(Defect::kAnyDiskWins)) return one;
  return *std::ranges::max_element(voters, [&](const Entrant* a, const Entrant* b) {
    if (defective(Defect::kLowestWins) && a->is_placed() && b->is_placed()) std::swap(a, b);
    return rank(c, *a) < rank(c, *b);
  });
}

void weigh(Contest& c) {
  for (const Entrant& one : c.entrants) {
    if (gave_no_promise(one)) continue;
    c.last_epoch = std::max(c.last_epoch, one.promise->accepted);
    const WriteRecord& its = one.promise->writes;
    if (one.promise->leader_at > c.leader_at) c.writes.recent_bytes = 0;
    c.leader_at = std::max(c.leader_at, one.promise->leader_at);
    if (one.promise->leader_at == c.leader_at)
      c.writes.recent_bytes = std::max(c.writes.recent_bytes, its.recent_bytes);
    c.writes.quorum_epoch = std::max(c.writes.quorum_epoch, its.quorum_epoch);
    c.writes.stale_below = std::max(c.writes.stale_below, its.stale_below);
  }
  for (Entrant& one : c.entrants) {
    if (gave_no_promise(one)) continue;
    apply_behind(c, one.promise->behind);
    // A voter that has missed the last leader may remember writes that were given up since.
    if (one.promise->accepted == c.last_epoch) {
      c.stale.confirmed = std::max(c.stale.confirmed, one.promise->stale.confirmed);
      c.stale.aged = std::max(c.stale.aged, one.promise->stale.aged);
      std::ranges::copy(one.promise->stale.missed, std::back_inserter(c.stale.missed));
    }
    if (c.rested != nullptr || !has_rested(c, one)) continue;
    c.rested = &one;
    if (is_taken_on_trust(c, one)) one.at_least = kEveryWrite;
  }
  const Entrants candidates =
      voters_where(c, [&](const Entrant& one) { return one.answers() && !is_outdone(c, one); });
  for (const Entrant* one : candidates) c.most = std::max(c.most, one->at_least);
  c.whole = majority_promised(c) && !voters_where(c, &Holding::intact).empty() &&
            have_all(c, &Holding::intact);
  c.best = fullest(c, candidates);
  const Holding to_beat = c.best != nullptr ? Holding(*c.best) : Holding{};
  c.ahead = non_voters_where(c, [&](const Entrant& one) { return one.exceeds(to_beat); });
  std::ranges::stable_sort(c.ahead, {}, &Holding::at_least);
}

// Picks the winner after a network split in which no side had a majority. `c.best` has the most
// data from before the split. A voter that took more writes during the split wins instead, provided
// that it has every `quorum` write (I3). That is certain if the members with more data from before
// the split are too few to hold all copies of a `quorum` write.
const Entrant& with_most_writes(const Contest& c) {
  const Entrant* best = c.best;
  const Entrants members = voters_where(c, may_hold_data);
  if (best->promise->apart == 0 || !std::ranges::all_of(members, &Holding::intact)) return *best;
  for (const Entrant* voter : members) {
    const bool safe = are_too_few(c, [&](auto& other) { return other.exceeds(*voter); }) ||
                      defective(Defect::kMostWritesWin);
    if (safe && obeys(*voter) && voter->promise->apart > best->promise->apart) best = voter;
  }
  return *best;
}

// --- what is at stake without the absent voters --------------------------------------------------

bool lacks_many_bytes(const Contest& c, const Entrant& one) {
  return one.at_least < c.writes.stale_below ||
         behind(c, one.at_least) > std::max(kStaleLagBytes, c.writes.recent_bytes);
}

bool lacks_confirmed_write(const Contest& c, const Entrant& one) {
  return one.at_least < c.stale.confirmed && !defective(Defect::kConfirmedIgnored);
}

// In a cluster that saves nothing, a restarted Redis may win even if it is empty. So it may also
// win with the file of its last full copy.
bool has_missed_long(const Contest& c, const Entrant& voter) {
  if (voter.restarted && voter.promise->disk.diskless) return false;
  const auto is_lacking = [&](const MissedWrites& missed) {
    return missed.node == voter.node && missed.is_long() && voter.at_least < missed.up_to;
  };
  return std::ranges::any_of(c.stale.missed, is_lacking) &&
         !defective(Defect::kMissedWritesIgnored);
}

bool is_stale(const Contest& c, const Entrant& voter) {
  return lacks_many_bytes(c, voter) || lacks_confirmed_write(c, voter) || has_missed_long(c, voter);
}

// Says for operators what the StaleRecord shows `c.best` to lack. Empty if it shows nothing, or if
// the data may reach further than is known.
std::string_view known_lack(const Contest& c) {
  if (c.best == nullptr || !(c.best->is_placed() || c.best->ends_at_checkpoint())) return {};
  if (lacks_confirmed_write(c, *c.best)) return "writes that a quorum has confirmed";
  return has_missed_long(c, *c.best) ? "over a minute of writes" : "";
}

// Whether the voter may have a confirmed write that `c.best` lacks. Its `counted_to` is no proof of
// the contrary, since that may come from an old copy of the leader's data_dir.
bool may_have_confirmed(const Contest& c, const Entrant& voter) {
  return c.best != nullptr && lacks_confirmed_write(c, *c.best) && may_hold_data(voter) &&
         std::ranges::count(c.stale.missed, voter.node, &MissedWrites::node) == 0;
}

// Whether `c.best` has every `quorum` write because there was none, or none in its epoch or later.
bool is_past_quorum_writes(const Contest& c) {
  const std::uint64_t last = c.writes.quorum_epoch;
  return last == 0 || (c.best->at_least.epoch > last && c.best->at_least != kEveryWrite);
}

Stake stake_of_absent(const Contest& c) {
  if (!majority_promised(c) || c.best == nullptr) return Stake::kNothing;
  if (lacks_confirmed_write(c, *c.best)) return Stake::kQuorumWrite;
  if (!c.whole && c.writes.quorum_epoch == kAnyEpoch) return Stake::kQuorumWrite;
  if (!c.whole && !have_all(c, &Holding::complete) && !is_past_quorum_writes(c))
    return Stake::kQuorumWrite;
  const auto knows_of_disks = [](auto& one) { return one.promise && !one.promise->disk.diskless; };
  if (!c.best->has_data() && voters_where(c, knows_of_disks).empty()) return Stake::kUnsaved;
  const auto has_keys = [](const Entrant& one) { return one.has_data() && !one.keyless; };
  const bool may_be_flushed = c.best->promise->disk.emptied && !voters_where(c, has_keys).empty();
  const bool lacks_much = c.best->at_least == Position{} || may_be_flushed || is_stale(c, *c.best);
  return lacks_much ? Stake::kMuchData : Stake::kUnsaved;
}

// Whether the last leader is back with a file that has all writes but those of its last moments.
// Every write went through that leader, so no absent member holds much more. A snapshot that is not
// complete may be of any age. So may an AOF that was cut or put back, which only a record can show.
bool has_sound_leader(const Contest& c) {
  // A checkpoint survives a FLUSHALL at a stopped member. So a file without keys needs a second one
  // to show that the cluster had none.
  const auto is_emptied = [](const Entrant& one) { return one.has_data() && one.keyless; };
  const auto is_sound = [&](const Entrant& one) {
    return has_own_epoch(c, one) && (one.from_aof || one.complete) && !is_short(one) &&
           !is_stale(c, one) && one.at_least >= c.stale.aged &&
           (!one.keyless || voters_where(c, is_emptied).size() > 1);
  };
  return !voters_where(c, is_sound).empty();
}

// --- objections to the top-ranked voter ----------------------------------------------------------
// Each check returns why `c.best` must not win, or an empty Why.

// The member that an operator is advised to elect by force: the fullest, with or without a vote.
const std::string& advised(const Contest& c) {
  return (c.ahead.empty() ? c.best : c.ahead.back())->node;
}

// Objects if the best Redis has failed to apply a write and has since restarted. After the restart,
// it is unknown where its data began to diverge (I15).
Why has_diverged(const Contest& c) {
  if (is_fit_to_lead(*c.best) || !c.best->restarted) return {};
  const auto can_replace = [](const Entrant& other) {
    return is_fit_to_lead(other) && other.at_least != Position{};
  };
  const Entrant* const next = fullest(c, voters_where(c, can_replace));
  if (next == nullptr) return {};
  return {WhyCode::kBestDiverged, {c.best->node}, {}, Remedy::kForceWithoutDiverged, {next->node}};
}

// Whether a checkpoint covers every `quorum` write that `c.best` is not known to hold. A leader
// that wrote without checkpoints is uncertain, unless some candidate is known to hold all of its
// writes. If that leader may be absent, all voters are asked, since a majority has saved the gap.
bool checkpoints_decide(const Contest& c) {
  const bool asks_all = !voters_where(c, [&](auto& one) {
                           return gave_no_promise(one) && is_uncertain(c, one);
                         }).empty();
  const auto has_gap = [&](const Entrant& one) {
    return one.promise != nullptr && (asks_all || is_uncertain(c, one)) &&
           c.best->at_least <
               std::min(one.promise->checkpoints_from, {one.promise->accepted, UINT64_MAX});
  };
  return voters_where(c, has_gap).empty() || defective(Defect::kAnyCheckpointTrusted);
}

// Objects if a restarted voter's AOF or snapshot may hold a `quorum` write that `c.best` lacks, and
// no checkpoint can rule that out (I3).
Why held_by_files(const Contest& c) {
  const Entrant& best = *c.best;
  if (c.rested != nullptr && (c.rested->is_placed() || c.rested->ends_at_checkpoint())) return {};
  if (c.rested == &best && best.checkpoints_from == kNoLimit) return {};
  // Data from before the cluster existed also has no position, but contains no `quorum` write, and
  // must not block the election. With such data, either no leader has ever taken writes, or the
  // Redis that holds the data has not restarted.
  if (c.forks.empty() && best.at_least == Position{}) return {};
  const bool covered = checkpoints_decide(c);
  const Entrants files = voters_where(c, [&](const Entrant& one) {
    return &one != &best && one.is_unplaced() && one.restarted && is_uncertain(c, one) &&
           !(covered && one.checkpoint != Position{});
  });
  if (files.empty()) return {};
  const Why why{WhyCode::kUnknownAge, entrant_names(files), {best.node}};
  const Entrant& file = **std::ranges::max_element(files, {}, &Holding::file_offset);
  // The file of a winner that died in its promotion has an unknown replication id, but holds only
  // what earlier primaries wrote. So it is enough to reach that file's end. If the end is unknown,
  // a Redis that has kept running lacks no more than in any failover.
  const bool died_in_promotion = files.size() == 1 && led_last(c, file) && !c.forks.empty() &&
                                 c.forks.back().epoch < c.last_epoch;
  if (died_in_promotion && best.is_placed() &&
      (file.file_offset != 0 ? best.at_least >= Position{c.forks.back().epoch, file.file_offset}
                             : !best.restarted && is_past_quorum_writes(c)))
    return {};
  const Entrant& rival = c.ahead.empty() ? best : *c.ahead.back();
  const bool is_longer = file.file_offset != 0
                             ? file.file_offset > std::max(rival.at_least.offset, rival.file_offset)
                             : died_in_promotion && c.ahead.empty();
  return why.advising(Remedy::kForceHolder, {(is_longer ? file : rival).node});
}

// Whether the non-voter has data that cannot be compared with that of `c.best`.
bool cannot_say(const Contest& c, const Entrant& one) {
  const bool has_no_age = one.is_unplaced() && one.at_least == Position{} && !c.best->is_unplaced();
  return c.rested == nullptr && !c.awaits_nobody &&
         (one.kind == Holding::Kind::kDown || has_no_age);
}

// Whether the election waits for the non-voter. After an orderly stop it waits only if `c.best` has
// loaded a snapshot. The snapshot may be old, if Redis did not save when it stopped.
bool must_be_heard(const Contest& c, const Entrant& one) {
  return one.awaited && !c.awaits_nobody &&
         (c.rested == nullptr || (c.best->is_placed() && c.best->restarted));
}

// Objects if a non-voter may hold more data than `c.best`, whose election would erase it (I5).
Why held_by_non_voters(const Contest& c) {
  const std::string& best = c.best->node;
  const bool has_data = c.best->has_data();
  const std::string lost = has_data ? "no majority of the voters has kept what it held, and " +
                                          best + " is the most current of them"
                                    : "the Redises of all voters are empty";
  const auto has_more = [&](const Entrant* one) {
    return !one->keyless || !c.best->promise->empty;
  };
  if (std::ranges::any_of(c.ahead, has_more)) {
    const char* const verb =
        c.ahead.size() == 1 ? "which has no vote, holds" : "which have no vote, hold";
    const Why why{WhyCode::kNonVoterAhead, entrant_names(c.ahead), {lost, verb}};
    return has_data ? why.advising(Remedy::kForceHolderOrVoter, {advised(c), best})
                    : why.advising(Remedy::kForceHolder, {advised(c)});
  }
  const Names unknown =
      entrant_names(non_voters_where(c, [&](auto& one) { return cannot_say(c, one); }));
  if (!unknown.empty()) {
    const Why why{WhyCode::kNonVoterUnknown, unknown, {lost}};
    return has_data ? why.advising(Remedy::kForceVoterOrHolder, {best, unknown.front()})
                    : why.advising(Remedy::kForceHolder, {unknown.front()});
  }
  const Names awaited =
      entrant_names(non_voters_where(c, [&](auto& one) { return must_be_heard(c, one); }));
  if (awaited.empty()) return {};
  return {WhyCode::kAwaitsNonVoter, awaited, {lost}, Remedy::kForceWithoutNonVoters, {best}};
}

// Returns the first objection to `c.best`.
Why doubt_about(const Contest& c) {
  // No other voter can be elected instead: a controllable one with as much data would rank higher.
  if (disobeys(*c.best)) {
    return uncontrolled(WhyCode::kBestUncontrolled, {c.best})
        .advising(Remedy::kForceWithoutUncontrolled);
  }
  if (c.whole) return {};
  Why why = has_diverged(c);
  if (why.empty()) why = held_by_files(c);
  return why.empty() ? held_by_non_voters(c) : why;
}

// After a power cut, each AOF has lost a different amount, so a member without a vote often holds
// the most data. If checkpoints show that, and no other member is in doubt, that member is asked
// for a Promise, wins, and later hands over to a voter. Otherwise `doubt` goes to the operator.
Choice invite_or_ask_operator(const Contest& c, const Why& doubt) {
  const Entrant& holder = *c.ahead.back();
  const Entrants in_doubt = non_voters_where(c, [&](const Entrant& one) {
    return must_be_heard(c, one) || (cannot_say(c, one) && !one.exceeds(*c.best));
  });
  if (c.electorate.has(holder.node) || c.best->checkpoint == Position{} || !checkpoints_decide(c) ||
      !in_doubt.empty())
    return nobody(doubt);
  if (holder.promise != nullptr) {
    const Entrant promised{holding_in(*holder.promise), holder.node, holder.promise};
    if (is_fit_to_lead(promised) && promised.at_least >= holder.at_least) return {holder.node, {}};
  }
  return {.winner = {}, .why = doubt, .invited = holder.node};
}

// Returns the names of the `absent` voters that have not answered. If all have, returns those whose
// Redis has not.
Names to_await(const Entrants& absent) {
  Entrants missing = absent;
  std::erase_if(missing, [](const Entrant* one) { return one->promise != nullptr; });
  return entrant_names(missing.empty() ? absent : missing);
}

// Returns a Choice without a winner, which says whom the election waits for.
Choice await(const Contest& c, const Entrants& absent) {
  Names missing, unseen;
  for (const Entrant* one : absent) (gave_no_promise(*one) ? missing : unseen).push_back(one->node);
  // Do not advise the operator to force `c.best` if no majority has promised. Nor advise that if
  // its Redis is empty, since absent voters may have data.
  const bool may_force = majority_promised(c) && c.best != nullptr && c.best->has_data();
  const Entrants disobedient = voters_where(c, disobeys);
  const bool is_certain = may_force && disobedient.empty() && doubt_about(c).empty();
  const std::string without = is_certain ? c.best->node : std::string();
  Names named;
  if (may_force || !c.ahead.empty()) named = {advised(c)};
  for (const Entrant& one : c.entrants) {
    if (defective(Defect::kForceNamesLastLeader) && c.ahead.empty() && led_last(c, one))
      named = {one.node};
  }
  for (const Entrant* one : disobedient) std::erase(named, one->node);
  if (missing.empty())
    return nobody({WhyCode::kAwaitsRedis, unseen, {}, Remedy::kForceWithoutAbsent, named}, without);
  const Names broken =
      entrant_names(voters_where(c, [](const Entrant& one) { return obeys(one) && !one.intact; }));
  std::string others;
  if (!broken.empty()) others += std::format("; the Redis of {} has restarted", listed(broken));
  if (!unseen.empty()) others += std::format("; the Redis of {} does not answer", listed(unseen));
  if (!disobedient.empty())
    others += std::format("; the Redis of {} cannot be controlled", with_troubles(disobedient));
  return nobody({WhyCode::kAwaitsData, missing, {others}, Remedy::kForceWithoutAbsent, named},
                without);
}

Choice choose_among_present(const Contest& c) {
  if (c.best == nullptr || (!c.best->has_data() && disobeys(*c.best))) return nobody_can_lead(c);
  const Why doubt = doubt_about(c);
  if (doubt.code == WhyCode::kNonVoterAhead) return invite_or_ask_operator(c, doubt);
  if (!doubt.empty()) return nobody(doubt);
  const Entrant& winner = with_most_writes(c);
  Choice choice{winner.node, {}, c.whole};
  choice.keeps_quorum =
      (c.whole && winner.intact && is_fit_to_lead(winner) && !lacks_confirmed_write(c, winner)) ||
      defective(Defect::kAnyElectionKeeps);
  return choice;
}

// Returns a Choice without a winner, for an ordinary failover whose best data is stale.
Choice refuse_stale(const Contest& c, const Entrants& absent) {
  if (const Why doubt = doubt_about(c); !doubt.empty()) return nobody(doubt);
  const std::uint64_t lag = behind(c, c.best->at_least);
  const std::string bytes =
      lag > kStaleLagBytes ? std::to_string(lag) : std::format("over {}", kStaleLagBytes);
  Why why{WhyCode::kBestLags, to_await(absent), {c.best->node, bytes}};
  if (const std::string_view lack = known_lack(c); !lack.empty() && !lacks_many_bytes(c, *c.best))
    why = {WhyCode::kBestStale, to_await(absent), {c.best->node, std::string(lack)}};
  return nobody(why.advising(Remedy::kForceDespiteLag, {advised(c)}), c.best->node);
}

Choice choose_by_data(Question question) {
  Contest c{std::move(question)};
  weigh(c);
  c.awaits_nobody = c.trusts_leader && has_sound_leader(c) && stake_of_absent(c) == Stake::kUnsaved;

  // Once a majority has promised, no absent voter can know of a later leader. Absent voters then
  // matter only for their data.
  const bool has_majority = majority_promised(c);
  // Beside release 0.5.0, only a lost leader may have known of a gap in the checkpoints.
  const bool has_records = c.writes.quorum_epoch != kAnyEpoch;
  const Entrants absent = voters_where(c, [&](const Entrant& one) {
    if (one.answers()) return false;
    if (!has_majority) return gave_no_promise(one) || may_hold_data(one);
    if (one.holds_nothing && has_records) return false;
    return c.whole ? may_hold_data(one) : is_uncertain(c, one) || may_have_confirmed(c, one);
  });
  if (absent.empty() || (c.whole && !is_stale(c, *c.best))) return choose_among_present(c);

  const Stake stake = stake_of_absent(c);
  const bool goes_on = c.awaits_nobody || (stake != Stake::kNothing && stake <= c.accepted);
  Choice choice = goes_on   ? choose_among_present(c)
                  : c.whole ? refuse_stale(c, absent)
                            : await(c, absent);
  choice.absent = entrant_names(absent);
  choice.stake = stake;
  if (const std::string_view lack = known_lack(c); !lack.empty() && !c.whole)
    choice.lack = std::format("; {} lacks {}", c.best->node, lack);
  return choice;
}

}  // namespace
}  // namespace choosing

std::size_t copies_for(const Electorate& electorate, std::size_t members) {
  const std::size_t found_by_all = electorate.voters.size() + 1 - electorate.majority();
  return std::max<std::size_t>(std::min(std::max<std::size_t>(found_by_all, 2), members), 1);
}

std::vector<Entrant> list_entrants(const Electorate& electorate, const Promises& promises,
                                   Holdings reports, const std::vector<std::string>& witnesses,
                                   const std::vector<std::string>& awaited) {
  const auto promise_of = [&](const std::string& node) {
    const auto found = promises.find(node);
    return found == promises.end() ? nullptr : &found->second;
  };
  for (const std::string& node : awaited) reports.try_emplace(node);
  for (const auto& [node, promise] : promises)
    if (!electorate.has(node)) reports.try_emplace(node);
  std::vector<Entrant> entrants;
  entrants.reserve(electorate.voters.size() + reports.size());
  for (const std::string& voter : electorate.voters) {
    const Promise* const promise = promise_of(voter);
    const bool is_witness = std::ranges::count(witnesses, voter) != 0;
    const Holding unheard{is_witness ? Holding::Kind::kWitness : Holding::Kind::kAway};
    entrants.push_back({promise != nullptr ? holding_in(*promise) : unheard, voter, promise});
    entrants.back().votes = true;
    if (const auto report = reports.find(voter); report != reports.end())
      entrants.back().holds_nothing = report->second.holds_nothing;
  }
  for (const auto& [node, holding] : reports) {
    entrants.push_back({holding, node, promise_of(node)});
    entrants.back().awaited = std::ranges::count(awaited, node) != 0;
  }
  return entrants;
}

Choice choose(Question question) {
  if (!question.forced.empty()) return choosing::choose_forced(question);
  if (question.bootstrap) return choosing::choose_first(question);
  return choosing::choose_by_data(std::move(question));
}

}  // namespace azimuth
