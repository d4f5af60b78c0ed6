// Chooses the winner of an election in three steps: narrow the bounds on what each member holds,
// rank the members, and look for an objection to the best one.
#include "health/leadership/choice.h"

#include <fmt/core.h>

#include <algorithm>
#include <functional>
#include <tuple>
#include <utility>

#include "conf/defects.h"
#include "conf/limits.h"

namespace azimuth {
namespace {

using Names = std::vector<std::string>;
using Entrants = std::vector<const Entrant*>;

// The lower bound of data that is taken to be complete. Only kNoLimit is higher.
constexpr Position kEveryWrite{UINT64_MAX, UINT64_MAX - 1};

// A question, and what follows from all of its answers together. weigh() fills it in.
struct Contest : Question {
  // The latest epoch that any promise has accepted. If a majority has promised, no later epoch can
  // have had a lease.
  std::uint64_t last_epoch = 1;
  Position leader_at = {};          // the last position that a leader has reported
  const Entrant* rested = nullptr;  // the last leader, if it stopped in order and has its data
  Position most = {};               // the highest lower bound among the voters that may win
  bool whole = false;               // some voter is known to hold every `quorum` write
  const Entrant* best = nullptr;    // the top-ranked voter, if any Redis answers
  Entrants ahead = {};  // the non-voters that are known to hold more than `best`, fullest last
};

Entrants entrants_where(const Question& q, bool votes, const auto& predicate) {
  Entrants found;
  for (const Entrant& one : q.entrants)
    if (one.votes == votes && std::invoke(predicate, one)) found.push_back(&one);
  return found;
}

Entrants voters_where(const Question& q, const auto& predicate) {
  return entrants_where(q, true, predicate);
}

Entrants non_voters_where(const Question& q, const auto& predicate) {
  return entrants_where(q, false, predicate);
}

Names entrant_names(const Entrants& entrants) {
  Names names;
  for (const Entrant* one : entrants) names.push_back(one->node);
  return names;
}

bool gave_no_promise(const Entrant& one) { return one.promise == nullptr; }

bool may_hold_data(const Entrant& one) { return one.kind != Holding::Kind::kWitness; }

bool obeys(const Entrant& voter) { return voter.answers() && voter.promise->trouble.empty(); }

bool disobeys(const Entrant& voter) {
  return voter.kind >= Holding::Kind::kDown && !voter.promise->trouble.empty();
}

// Whether the voter's Redis can be controlled, and has applied every write that it has received.
bool is_fit_to_lead(const Entrant& voter) {
  return obeys(voter) && voter.promise->diverged_at == Position{};
}

bool led_last(const Contest& c, const Entrant& one) {
  return one.promise != nullptr && one.promise->led == c.last_epoch;
}

bool majority_promised(const Question& q) {
  return voters_where(q, &Entrant::promise).size() >= q.electorate.majority();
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

// Whether `one` is the last leader, has stopped in order, and is back with its data. It has
// evidently lost data if its Redis no longer reaches a position that it saved in Promise::behind.
bool has_rested(const Contest& c, const Entrant& one) {
  if (!one.votes || !one.has_data() || !led_last(c, one)) return false;
  const auto is_lost = [&](const Behind& record) { return record.counted_to > one.at_least; };
  const bool is_short =
      one.checkpoints_from != kNoLimit && std::ranges::any_of(one.promise->behind, is_lost);
  return (one.promise->rested && !is_short) || defective(Defect::kAnyLeaderAofWins);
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

// Whether some voter that has promised is known to hold every `quorum` write (I3). Each `quorum`
// write is on the last leader, and on copies_for() members in total. So either of two conditions is
// enough. The last leader's Redis is intact. Or the uncertain members are too few to hold all
// copies of a write.
//
// This also holds across a change of voters. Older writes reach enough new voters before the change
// (copies_are_there()). Once only the new voters count, every majority knows of the change.
// Mistaking a witness for a member only makes the test stricter.
bool has_all(const Contest& c) {
  const Entrants intact = voters_where(c, &Holding::intact);
  if (!majority_promised(c) || intact.empty()) return false;
  const Entrants uncertain = voters_where(c, [&](auto& one) { return is_uncertain(c, one); });
  return std::ranges::any_of(intact, [&](auto* one) { return led_last(c, *one); }) ||
         uncertain.size() < copies_for(c.electorate, voters_where(c, may_hold_data).size());
}

// --- who holds the most data ---------------------------------------------------------------------

// Counts the voters whose Redis is new enough to load a full copy from `voter`.
std::size_t copied_by(const Question& q, const Entrant& voter) {
  const auto release_of = [](const Entrant& one) {
    return with_format(one.release, one.promise->copy_format);
  };
  const ServerRelease own = release_of(voter);
  return static_cast<std::size_t>(std::ranges::count_if(q.entrants, [&](const Entrant& other) {
    return other.votes && other.kind >= Holding::Kind::kDown && can_copy(own, release_of(other));
  }));
}

// Returns the voter's sort key; the highest key wins.
//
// `c.whole` breaks the following tie. Redis A has a known offset. Redis B was loaded from an AOF,
// and has the same position, but only as a lower bound. Normally B wins, since it may hold more. If
// `c.whole` is true, B's extra data includes no `quorum` write. A then wins, which spares the other
// members a full resync.
auto rank(const Contest& c, const Entrant& voter) {
  const Promise& promise = *voter.promise;
  const bool unplaced = voter.is_unplaced(), preferred = voter.node == c.preferred;
  Position at = voter.at_least;
  if (defective(Defect::kCheckpointsIgnored) && at == voter.checkpoint) at = {};
  if (defective(Defect::kLineagesCompared)) at.epoch = 0;
  if (defective(Defect::kHandOverWithoutTarget) && preferred) at.epoch = UINT64_MAX;
  if (defective(Defect::kRestedSnapshotWins) && promise.rested && voter.is_placed())
    at = {UINT64_MAX, 0};
  const auto data = std::tuple(at, voter.has_data(), unplaced != c.whole,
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
    c.leader_at = std::max(c.leader_at, one.promise->leader_at);
  }
  for (Entrant& one : c.entrants) {
    if (gave_no_promise(one)) continue;
    apply_behind(c, one.promise->behind);
    if (c.rested != nullptr || !has_rested(c, one)) continue;
    c.rested = &one;
    if (is_taken_on_trust(c, one)) one.at_least = kEveryWrite;
  }
  const Entrants candidates =
      voters_where(c, [&](const Entrant& one) { return one.answers() && !is_outdone(c, one); });
  for (const Entrant* one : candidates) c.most = std::max(c.most, one->at_least);
  c.whole = has_all(c);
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
    const Entrants ahead = voters_where(c, [&](auto& other) { return other.exceeds(*voter); });
    const bool safe = ahead.size() < copies_for(c.electorate, members.size()) ||
                      defective(Defect::kMostWritesWin);
    if (safe && obeys(*voter) && voter->promise->apart > best->promise->apart) best = voter;
  }
  return *best;
}

// --- objections to the top-ranked voter ----------------------------------------------------------
// Each check returns why `c.best` must not win, or an empty Why.

// Returns a Choice without a winner. `without` becomes Choice::without_absent.
Choice nobody(Why why, std::string without = {}) {
  return {{}, std::move(why), false, std::move(without)};
}

// Lists the members with their troubles, as in "n1 (Redis refuses ...) and n2 (...)".
std::string with_troubles(const Entrants& members) {
  Names names;
  for (const Entrant* one : members)
    names.push_back(one->node + " (" + one->promise->trouble + ")");
  return listed(names);
}

// Returns a reason whose sentence quotes why the Redis of each of `members` cannot be controlled.
Why uncontrolled(WhyCode code, const Entrants& members) {
  return {code, entrant_names(members), {with_troubles(members)}};
}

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

// Whether a checkpoint covers every `quorum` write that `c.best` is not known to hold. It is enough
// to ask the uncertain voters. If a leader wrote without checkpoints, then either that leader is
// among them, or some candidate is already known to hold all of its writes.
bool checkpoints_decide(const Contest& c) {
  const auto has_gap = [&](const Entrant& one) {
    return one.promise != nullptr && is_uncertain(c, one) &&
           c.best->at_least < std::min(one.checkpoints_from, {one.promise->accepted, UINT64_MAX});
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
  const Entrant& file = *files.front();
  const bool died_in_promotion = files.size() == 1 && led_last(c, file) && !c.forks.empty() &&
                                 c.forks.back().epoch < c.last_epoch;
  if (!died_in_promotion) return why.advising(Remedy::kForceHolder, {advised(c)});
  // That file has an unknown replication id, but holds only what earlier primaries wrote. The
  // winner must reach the file's end. If that is unknown, a Redis that has kept running is taken
  // to.
  const Position end{c.forks.back().epoch, file.file_offset};
  if (best.is_placed() && (end.offset != 0 ? best.at_least >= end : !best.restarted)) return {};
  return why.advising(Remedy::kForceHolder, {file.node});
}

// Whether the non-voter has data that cannot be compared with that of `c.best`.
bool cannot_say(const Contest& c, const Entrant& one) {
  const bool has_no_age = one.is_unplaced() && one.at_least == Position{} && !c.best->is_unplaced();
  return c.rested == nullptr && (one.kind == Holding::Kind::kDown || has_no_age);
}

// Whether the election waits for the non-voter. After an orderly stop it waits only if `c.best` has
// loaded a snapshot. The snapshot may be old, if Redis did not save when it stopped.
bool must_be_heard(const Contest& c, const Entrant& one) {
  return one.awaited && (c.rested == nullptr || (c.best->is_placed() && c.best->restarted));
}

// Objects if a non-voter may hold more data than `c.best`, whose election would erase it (I5).
Why held_by_non_voters(const Contest& c) {
  const std::string& best = c.best->node;
  const bool has_data = c.best->has_data();
  const std::string lost = has_data ? "no majority of the voters has kept what it held, and " +
                                          best + " is the most current of them"
                                    : "the Redises of all voters are empty";
  const auto has_more = [&](const Entrant* one) { return !one->keyless || !c.best->keyless; };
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

// Returns a Choice without a winner, which says whom the election waits for. The `missing` voters
// have not answered. The `unseen` voters have answered, but their Redis has not.
Choice await(const Contest& c, const Names& missing, const Names& unseen) {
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
  if (!broken.empty()) others += fmt::format("; the Redis of {} has restarted", listed(broken));
  if (!unseen.empty()) others += fmt::format("; the Redis of {} does not answer", listed(unseen));
  if (!disobedient.empty())
    others += fmt::format("; the Redis of {} cannot be controlled", with_troubles(disobedient));
  return nobody({WhyCode::kAwaitsData, missing, {others}, Remedy::kForceWithoutAbsent, named},
                without);
}

Choice nobody_can_lead(const Question& q) {
  const Entrants disobedient = voters_where(q, disobeys);
  if (disobedient.empty()) return nobody({WhyCode::kNoRedis});
  return nobody(uncontrolled(WhyCode::kAllUncontrolled, disobedient));
}

// --- a new cluster's first election, and forced elections ----------------------------------------

// Whether the voter's Redis was already a replica before the cluster existed, and another voter has
// all of its data. Among equal replicas, the one with the lowest id does not count as a copy.
bool is_copy(const Question& q, const Entrant& voter) {
  const Provenance& own = voter.promise->provenance;
  return std::ranges::any_of(q.entrants, [&](const Entrant& other) {
    if (gave_no_promise(other)) return false;
    const Provenance& its = other.promise->provenance;
    return is_copy_of(own, its) && (other.node < voter.node || !is_copy_of(its, own));
  });
}

// Decides a new cluster's first election. No positions exist yet, so the only Redis with data wins.
Choice choose_first(const Question& q) {
  const Names missing = entrant_names(voters_where(q, gave_no_promise));
  if (!missing.empty()) return nobody({WhyCode::kAwaitsVotes, missing});
  const Entrants full = voters_where(
      q, [&](const Entrant& one) { return one.answers() && !one.keyless && !is_copy(q, one); });
  if (full.size() > 1)
    return nobody({WhyCode::kSeveralDataSets, entrant_names(full), {}, Remedy::kChooseData});
  if (!full.empty() && disobeys(*full.front()))
    return nobody(uncontrolled(WhyCode::kDataUncontrolled, full));
  const Entrants able = full.empty() ? voters_where(q, obeys) : full;
  if (able.empty()) return nobody_can_lead(q);
  // A member that has just failed as primary comes last. Next, prefer a Redis that an application
  // uses, and one whose snapshots the others can load.
  const Entrant& winner = **std::ranges::max_element(able, {}, [&](const Entrant* one) {
    const Promise& promise = *one->promise;
    return std::tuple(!promise.reluctant, promise.provenance.use, !promise.priority_zero,
                      SIZE_MAX - one->unreached, copied_by(q, *one), SIZE_MAX - one->place);
  });
  // If the winner still replicates from a primary outside the cluster, elect nobody. Promoting it
  // would create a second primary for the same data.
  const Provenance& from = winner.promise->provenance;
  if (!from.linked) return {winner.node, {}};
  return nobody({WhyCode::kOutsidePrimary, {winner.node}, {from.primary}});
}

Choice choose_forced(const Question& q) {
  const Names missing = entrant_names(voters_where(q, gave_no_promise));
  if (!majority_promised(q) || (q.bootstrap && !missing.empty()))
    return nobody({WhyCode::kForceLacksVotes, missing});
  const auto one = std::ranges::find(q.entrants, q.forced, &Entrant::node);
  if (one == q.entrants.end() || gave_no_promise(*one) || !holding_in(*one->promise).answers())
    return nobody({WhyCode::kForceLacksRedis, {std::string(q.forced)}});
  if (!one->promise->trouble.empty())
    return nobody(uncontrolled(WhyCode::kForceUncontrolled, {&*one}));
  return {one->node, {}};
}

}  // namespace

std::size_t copies_for(const Electorate& electorate, std::size_t members) {
  const std::size_t found_by_all = electorate.voters.size() + 1 - electorate.majority();
  return std::max<std::size_t>(std::min(std::max<std::size_t>(found_by_all, 2), members), 1);
}

std::vector<Entrant> list_entrants(const Electorate& electorate, const Promises& promises,
                                   Holdings reports, const Names& witnesses, const Names& awaited) {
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
  }
  for (const auto& [node, holding] : reports) {
    entrants.push_back({holding, node, promise_of(node)});
    entrants.back().awaited = std::ranges::count(awaited, node) != 0;
  }
  return entrants;
}

Choice choose(Question question) {
  if (!question.forced.empty()) return choose_forced(question);
  if (question.bootstrap) return choose_first(question);
  Contest c{std::move(question)};
  weigh(c);

  // Once a majority has promised, no absent voter can know of a later leader. Absent voters then
  // matter only for their data.
  const bool has_majority = majority_promised(c);
  Names missing, unseen;
  for (const Entrant* one : voters_where(c, std::not_fn(&Holding::answers))) {
    if (has_majority && !(c.whole ? may_hold_data(*one) : is_uncertain(c, *one))) continue;
    if (gave_no_promise(*one)) missing.push_back(one->node);
    if (one->kind == Holding::Kind::kDown) unseen.push_back(one->node);
  }
  const Names& away = missing.empty() ? unseen : missing;
  if (!c.whole && !away.empty()) return await(c, missing, unseen);
  if (c.best == nullptr || (!c.best->has_data() && disobeys(*c.best))) return nobody_can_lead(c);

  const Why doubt = doubt_about(c);
  if (doubt.code == WhyCode::kNonVoterAhead) return invite_or_ask_operator(c, doubt);
  if (!doubt.empty()) return nobody(doubt);
  if (const std::uint64_t lag = behind(c, c.best->at_least);
      lag > kElectionLagBytesMax && !away.empty()) {
    const Why why{WhyCode::kBestLags, away, {c.best->node, std::to_string(lag)}};
    return nobody(why.advising(Remedy::kForceDespiteLag, {advised(c)}), c.best->node);
  }
  return {with_most_writes(c).node, {}, c.whole};
}

}  // namespace azimuth
