// The former choose(), as a twin of the present one.
#include <fmt/core.h>

#include <algorithm>
#include <random>
#include <tuple>

#include "conf/defects.h"
#include "conf/limits.h"
#include "health/leadership/choice.h"
#include "health/redis/server_release.h"
#include "tests/catch.h"
#include "tests/health/ballot_answers.h"
#include "tests/health/effort.h"

namespace azimuth::choice_twin {

using Holding = test::Report;
using Holdings = test::Reports;

struct Question {
  const Electorate& electorate;
  const Promises& promises;
  const std::vector<Fork>& forks;
  // The successor of a planned switchover, if any. It wins among voters with equal data.
  std::string_view preferred;
  std::string_view forced;  // the winner that an operator has forced, or empty
  bool bootstrap = false;
  Holdings others = {};
  // The voters known to have no Redis. A voter's Promise overrides this list.
  std::vector<std::string> witnesses = {};
  // Each voter's rank by cluster.prefer; lower is better. The rank decides only between voters that
  // are equal in all else. If it is equal too, the lowest id wins.
  std::map<std::string, std::size_t> places = {};
  // For each voter, how many nodes cannot reach it by TCP (0 if not listed). Among voters with
  // equal data, the lowest count wins.
  std::map<std::string, std::size_t> unreached = {};
  // Members without a vote that have not answered, and are still worth waiting for.
  std::vector<std::string> awaited = {};
  // The release of each member's Redis, if known. It stands in for a Promise::copy_format of 0.
  std::map<std::string, ServerRelease> releases = {};
};

namespace {

using Names = std::vector<std::string>;

template <class Predicate>
Names voters_where(const Question& q, Predicate predicate) {
  Names names;
  for (const std::string& voter : q.electorate.voters) {
    const auto found = q.promises.find(voter);
    if (predicate(found == q.promises.end() ? nullptr : &found->second)) names.push_back(voter);
  }
  return names;
}

Names silent(const Question& q) {
  return voters_where(q, [](const Promise* promise) { return promise == nullptr; });
}

bool is_witness(const Question& q, const std::string& voter) {
  const auto found = q.promises.find(voter);
  if (found != q.promises.end()) return !found->second.has_redis;
  return std::find(q.witnesses.begin(), q.witnesses.end(), voter) != q.witnesses.end();
}

bool answers(const Promise* promise) {
  return promise != nullptr && promise->has_redis && promise->alive;
}

bool obeys(const Promise* promise) { return answers(promise) && promise->trouble.empty(); }

bool disobeys(const Promise* promise) {
  return promise != nullptr && promise->has_redis && !promise->trouble.empty();
}

// Whether the voter's Redis has data without a known offset, as after a restart from an AOF.
bool is_unplaced(const Promise* promise) {
  return answers(promise) && !promise->known && !promise->empty;
}

bool is_whole(const Promise* promise) {
  return answers(promise) && (promise->intact || defective(Defect::kIntactIgnored));
}

const Promise& promise_of(const Question& q, std::string_view voter) {
  return q.promises.find(voter)->second;
}

// Counts the voters whose Redis is new enough to load a full copy from `voter`.
std::size_t copied_by(const Question& q, const std::string& voter) {
  const auto release_of = [&](const std::string& node) {
    const auto found = q.releases.find(node);
    return with_format(found == q.releases.end() ? ServerRelease() : found->second,
                       promise_of(q, node).copy_format);
  };
  const auto has_redis = [](const Promise* other) { return other != nullptr && other->has_redis; };
  const ServerRelease own = release_of(voter);
  const auto can_load = [&](const std::string& other) { return can_copy(own, release_of(other)); };
  return static_cast<std::size_t>(std::ranges::count_if(voters_where(q, has_redis), can_load));
}

// Scores `voter` by cluster.prefer. Higher is better.
std::size_t liking(const Question& q, const std::string& voter) {
  const auto found = q.places.find(voter);
  return found == q.places.end() ? 0 : SIZE_MAX - found->second;
}

// Scores `voter` by how many nodes can reach it by TCP. Higher is better.
std::size_t reachability(const Question& q, const std::string& voter) {
  const auto found = q.unreached.find(voter);
  return SIZE_MAX - (found == q.unreached.end() ? 0 : found->second);
}

// Lists the voters with their troubles, as in "n1 (Redis refuses ...) and n2 (...)".
std::string with_troubles(const Question& q, Names names) {
  for (std::string& name : names) {
    const Promise& promise = promise_of(q, name);
    name += " (" + promise.trouble + ")";
  }
  return listed(names);
}

std::size_t members_of(const Question& q) {
  const auto is_member = [&](const std::string& voter) { return !is_witness(q, voter); };
  return static_cast<std::size_t>(std::ranges::count_if(q.electorate.voters, is_member));
}

bool majority_promised(const Question& q) {
  return q.electorate.voters.size() - silent(q).size() >= q.electorate.majority();
}

// --- what the promises show about the data -------------------------------------------------------

bool has_data(const Promise& promise) { return promise.known || !promise.empty; }

bool has_no_key(const Holding& other) { return other.position == Position{} && !other.unplaced; }

// Returns a lower bound on the position of a Redis that answers.
Position holds(const Promise& promise) {
  if (promise.known) return promise.position;
  return promise.empty ? Position{} : promise.checkpoint;
}

Position holds(const Holding& other) { return std::max(other.position, other.at_least); }

// Returns the latest epoch that a promising voter has accepted. If a majority has promised, no
// later epoch can have had a lease.
std::uint64_t last_epoch(const Question& q) {
  std::uint64_t last = 1;
  for (const auto& [voter, promise] : q.promises) last = std::max(last, promise.accepted);
  return last;
}

bool led_last(const Question& q, const Promise& promise) {
  return promise.has_redis && promise.led == last_epoch(q);
}

// Returns the last leader if it shut down cleanly ("rested") and is back with its data; otherwise
// "". The leader does not qualify if it has evidently lost data since. The evidence is a position
// that the leader saved in Promise::behind, and that its Redis no longer reaches.
std::string rested_leader(const Question& q) {
  const Names found = voters_where(q, [&](const Promise* promise) {
    if (!answers(promise) || !has_data(*promise) || !led_last(q, *promise)) return false;
    const bool is_short = promise->checkpoints_from != kNoLimit &&
                          std::ranges::any_of(promise->behind, [&](const Behind& one) {
                            return one.counted_to > holds(*promise);
                          });
    return (promise->rested && !is_short) || defective(Defect::kAnyLeaderAofWins);
  });
  return found.empty() ? "" : found.front();
}

// Whether the voter's data can be compared by position. That needs either a known offset, or a
// checkpoint from a time when every `quorum` write was covered by one (`checkpoints_from`).
bool has_position(const Promise& promise) {
  return promise.known || promise.checkpoint >= promise.checkpoints_from;
}

// Handles a last leader that shut down cleanly, wrote no checkpoints, and has no known offset now.
// Its position cannot be compared, but its data file should hold every write. So this function
// returns that leader as the winner. In all other cases it returns "".
//
// The result is also "" if another voter has an intact Redis or a later checkpoint, because the
// leader's file may have been truncated since the shutdown.
std::string rested_without_checkpoints(const Question& q) {
  std::string leader = rested_leader(q);
  if (leader.empty() || promise_of(q, leader).known) return {};
  const Promise& its = promise_of(q, leader);
  const Position least = its.checkpoint != Position{} ? its.checkpoint : Position{its.led, 0};
  const Names better = voters_where(q, [&](const Promise* other) {
    return is_whole(other) ||
           (is_unplaced(other) && has_position(*other) && other->checkpoint > least);
  });
  const bool wins = its.checkpoints_from == kNoLimit && better.empty();
  return wins || defective(Defect::kAnyLeaderAofWins) ? leader : "";
}

// Returns how many bytes a Redis at `position` lags behind the last offset that a leader reported.
std::uint64_t behind(const Question& q, Position position) {
  Position known;
  for (const auto& [voter, promise] : q.promises) known = std::max(known, promise.leader_at);
  if (known.epoch < position.epoch) return 0;
  std::uint64_t common = position.offset;
  for (const Fork& fork : q.forks) {
    if (fork.epoch > position.epoch && fork.epoch <= known.epoch)
      common = std::min(common, fork.begin);
  }
  return known.offset > common ? known.offset - common : 0;
}

// Whether the voter must be passed over because its Redis has failed to apply a write (I15). That
// happens only if another, healthy Redis can be elected instead. The healthy Redis must have the
// failed write, and lag by at most kElectionLagBytesMax.
bool is_outdone(const Question& q, const Promise& diverged) {
  const auto has_the_data = [&](const Promise* other) {
    return obeys(other) && other->diverged_at == Position{} && has_data(*other) &&
           holds(*other) >= std::min(diverged.diverged_at, holds(diverged)) &&
           behind(q, holds(*other)) <= kElectionLagBytesMax;
  };
  return diverged.diverged_at != Position{} && !voters_where(q, has_the_data).empty();
}

// Returns the voters that may win: their Redis answers, and is not ruled out by is_outdone().
Names contenders(const Question& q) {
  return voters_where(
      q, [&](const Promise* promise) { return answers(promise) && !is_outdone(q, *promise); });
}

// Returns the position beyond which no `quorum` write relies on the voter's copy, or kNoLimit.
Position counted_to(const Question& q, const std::string& voter) {
  Position limit = kNoLimit;
  for (const auto& [node, promise] : q.promises) {
    if (node == voter && is_whole(&promise))
      return is_outdone(q, promise) ? std::min(promise.position, promise.diverged_at)
                                    : promise.position;
    if (node == voter && promise.counted_to != Position{})
      limit = std::min(limit, promise.counted_to);
    for (const Behind& behind : promise.behind) {
      if (behind.node == voter && behind.counted_to.epoch == last_epoch(q))
        limit = std::min(limit, behind.counted_to);
    }
  }
  return limit;
}

// Returns the "uncertain" members. They may have acknowledged a `quorum` write that no candidate is
// known to hold.
Names uncertain_members(const Question& q) {
  Position most;
  if (!rested_without_checkpoints(q).empty()) most = {last_epoch(q), UINT64_MAX};
  for (const std::string& voter : contenders(q)) most = std::max(most, holds(promise_of(q, voter)));
  Names members = q.electorate.voters;
  std::erase_if(members, [&](const std::string& voter) {
    return is_witness(q, voter) || counted_to(q, voter) <= most;
  });
  return members;
}

// Whether some voter that has promised is known to hold every `quorum` write (I3). Each `quorum`
// write is on the last leader, and on copies_for() members in total. So either of two conditions is
// enough. The last leader's Redis is intact, which means that it has lost no write. Or the
// `uncertain` members are too few to hold all copies of a write.
//
// This also holds across a change of voters. Older writes reach enough new voters before the change
// (copies_are_there()). Once only the new voters count, every majority knows of the change.
// Mistaking a witness for a member only makes the test stricter.
bool has_all(const Question& q, const Names& uncertain) {
  const auto leader_is_whole = [&](const auto& entry) {
    return q.electorate.has(entry.first) && led_last(q, entry.second) && is_whole(&entry.second);
  };
  if (!majority_promised(q)) return false;
  if (std::ranges::any_of(q.promises, leader_is_whole)) return true;
  const std::size_t members = members_of(q), whole = voters_where(q, is_whole).size();
  return whole > 0 && uncertain.size() < copies_for(q.electorate, members);
}

// --- which voter holds the most data -------------------------------------------------------------

// Returns the voter's sort key; the highest key wins.
//
// `whole` is true if some voter is known to hold every `quorum` write. It breaks the following tie.
// Redis A has a known offset. Redis B was loaded from an AOF, and has the same position, but only
// as a lower bound. Normally B wins, since it may hold more. If `whole` is true, B's extra data
// includes no `quorum` write. A then wins, which spares the other members a full resync.
auto rank(const Question& q, const std::string& voter, bool whole) {
  const Promise& promise = promise_of(q, voter);
  Position at = holds(promise);
  if (defective(Defect::kCheckpointsIgnored) && !promise.known) at = {};
  if (defective(Defect::kLineagesCompared)) at.epoch = 0;
  if (defective(Defect::kHandOverWithoutTarget) && voter == q.preferred) at.epoch = UINT64_MAX;
  if (defective(Defect::kRestedSnapshotWins) && promise.rested && promise.known) at = kNoLimit;
  const bool unplaced = is_unplaced(&promise);
  const auto data = std::tuple(at, has_data(promise), unplaced != whole,
                               unplaced && led_last(q, promise), unplaced ? promise.accepted : 0);
  return std::tuple(data, promise.trouble.empty(), voter == q.preferred, promise.apart,
                    reachability(q, voter), !promise.reluctant, !promise.priority_zero,
                    copied_by(q, voter), has_data(promise) ? promise.led : 0, liking(q, voter));
}

// Returns the top-ranked voter whose Redis answers, or "". The lowest id wins a tie.
std::string fullest(const Question& q, bool whole) {
  const Names there = contenders(q), unplaced = voters_where(q, is_unplaced);
  if (there.empty()) return {};
  if (defective(Defect::kAnyDiskWins) && !whole && !unplaced.empty()) return unplaced.front();
  if (std::string rested = rested_without_checkpoints(q); !rested.empty()) return rested;
  return *std::ranges::max_element(there, [&](const auto& a, const auto& b) {
    const auto one = rank(q, a, whole), other = rank(q, b, whole);
    const bool both_placed = promise_of(q, a).known && promise_of(q, b).known;
    return defective(Defect::kLowestWins) && both_placed ? other < one : one < other;
  });
}

// Picks the winner after a network split in which no side had a majority. `best` is the voter with
// the most data from before the split. A voter that took more writes during the split wins instead,
// provided that it has every `quorum` write (I3). That is certain if the members with more data
// from before the split are too few to hold all copies of a `quorum` write.
std::string with_most_writes(const Question& q, std::string best) {
  const Names whole = voters_where(q, is_whole);
  if (whole.size() < members_of(q)) return best;
  for (const std::string& voter : whole) {
    const Promise& promise = promise_of(q, voter);
    const Names ahead = voters_where(q, [&](const Promise* other) {
      return is_whole(other) && other->position > promise.position;
    });
    const bool safe =
        ahead.size() < copies_for(q.electorate, whole.size()) || defective(Defect::kMostWritesWin);
    if (safe && obeys(&promise) && promise.apart > promise_of(q, best).apart) best = voter;
  }
  return best;
}

// --- objections to the top-ranked voter ----------------------------------------------------------
// Each check returns why the top-ranked voter, `best`, must not win, or an empty Why.

// Returns a Choice without a winner. `without` becomes Choice::without_absent.
Choice nobody(Why why, std::string without = {}) {
  return {{}, std::move(why), false, std::move(without)};
}

// Returns a reason whose sentence quotes why the Redis of each of `nodes` cannot be controlled.
Why uncontrolled(const Question& q, WhyCode code, const Names& nodes) {
  return {code, nodes, {with_troubles(q, nodes)}};
}

// Returns the non-voters that are known to hold more data than the voter `best`, sorted from least
// to most data. `best` may be "".
Names others_with_more(const Question& q, const std::string& best) {
  const Promise its = best.empty() ? Promise{} : promise_of(q, best);
  Names holders;
  if (!best.empty() && best == rested_without_checkpoints(q)) return holders;
  for (const auto& [node, other] : q.others) {
    // If only a checkpoint is known for `best`, compare it with the other member's checkpoint, not
    // with that member's offset. An offset is always higher than the checkpoint in the same data.
    const bool by_checkpoint =
        is_unplaced(&its) && has_position(its) && other.at_least != Position{};
    if ((by_checkpoint ? other.at_least : holds(other)) > holds(its)) holders.push_back(node);
  }
  std::ranges::stable_sort(holders, {}, [&](const auto& node) { return holds(q.others.at(node)); });
  return holders;
}

// The member that an operator is advised to elect by force: `best`, the top-ranked voter, unless a
// member without a vote is known to hold more.
std::string advised(const Question& q, const std::string& best) {
  const Names more = others_with_more(q, best.empty() ? fullest(q, false) : best);
  return more.empty() ? best : more.back();
}

// Returns an objection if azimuth cannot control the Redis of `best`. No other voter can be elected
// instead: a controllable one with as much data would have ranked above `best`.
Why cannot_lead(const Question& q, const std::string& best) {
  if (promise_of(q, best).trouble.empty()) return {};
  return uncontrolled(q, WhyCode::kBestUncontrolled, {best})
      .advising(Remedy::kForceWithoutUncontrolled);
}

// Whether a checkpoint covers every `quorum` write beyond `position`. It is enough to check the
// `uncertain` members (see uncertain_members()). If a leader wrote without checkpoints, then either
// that leader is among them, or some candidate is already known to hold all of its writes.
bool is_covered_from(const Question& q, Position position, const Names& uncertain) {
  const auto has_gap = [&](const auto& entry) {
    const auto& [voter, promise] = entry;
    return std::ranges::count(uncertain, voter) != 0 &&
           position < std::min(promise.checkpoints_from, {promise.accepted, UINT64_MAX});
  };
  return std::ranges::none_of(q.promises, has_gap) || defective(Defect::kAnyCheckpointTrusted);
}

// Whether `best` has all the data in the data file of `winner`. `winner` won the previous election
// but died during its promotion, so that file holds only what earlier primaries wrote. If the Redis
// of `best` has kept running, it has all of those writes. If that Redis has restarted, it may have
// lost some. The position of `best` must then reach the offset of the snapshot that `winner` has
// loaded.
bool reaches_file(const Question& q, const std::string& best, const std::string& winner) {
  const Promise& its = promise_of(q, best);
  const Position end{q.forks.back().epoch, promise_of(q, winner).position.offset};
  return its.known && (!its.restarted || (end.offset != 0 && its.position >= end));
}

// Returns an objection if a restarted voter's AOF or snapshot may hold a `quorum` write that `best`
// lacks, and no checkpoint can rule that out (I3).
Why held_by_files(const Question& q, const std::string& best, const Names& uncertain) {
  if (const std::string rested = rested_leader(q); !rested.empty()) {
    const Promise& its = promise_of(q, rested);
    if (has_position(its) || (best == rested && its.checkpoints_from == kNoLimit)) return {};
  }
  const bool covered = is_covered_from(q, holds(promise_of(q, best)), uncertain);
  // Data from before the cluster existed also has no position, but contains no `quorum` write, and
  // must not block the election. The next two statements exclude such data: either no leader has
  // ever taken writes, or the Redis that holds the data has not restarted.
  if (q.forks.empty() && holds(promise_of(q, best)) == Position{}) return {};
  Names files =
      voters_where(q, [](const Promise* each) { return is_unplaced(each) && each->restarted; });
  std::erase_if(files, [&](const std::string& voter) {
    return voter == best || std::ranges::count(uncertain, voter) == 0 ||
           (covered && promise_of(q, voter).checkpoint != Position{});
  });
  // `never_ready` means that the only voter in `files` won the last election, but died during its
  // promotion. Its Redis has an unknown replication id, but took no writes.
  const bool never_ready = files.size() == 1 && led_last(q, promise_of(q, files.front())) &&
                           !q.forks.empty() && q.forks.back().epoch < last_epoch(q);
  if (files.empty() || (never_ready && reaches_file(q, best, files.front()))) return {};
  const std::string likeliest = never_ready ? files.front() : advised(q, best);
  return {WhyCode::kUnknownAge, files, {best}, Remedy::kForceHolder, {likeliest}};
}

// Returns an objection if a non-voter may hold more data than `best`. Replicating from `best` would
// erase the extra data (I5).
Why held_by_others(const Question& q, const std::string& best) {
  const Promise& its = promise_of(q, best);
  const bool rested = !rested_leader(q).empty();
  Names holders = others_with_more(q, best);
  const auto lacks_keys = [&](const std::string& node) { return has_no_key(q.others.at(node)); };
  if (its.empty && std::ranges::all_of(holders, lacks_keys)) holders.clear();
  Names unknown;
  for (const auto& [node, other] : q.others) {
    const bool is_a_file = other.restarted && (holds(other) != Position{} || is_unplaced(&its));
    if (other.unplaced && !is_a_file && !rested) unknown.push_back(node);
  }
  const std::string lost = has_data(its) ? fmt::format(
                                               "no majority of the voters has kept what it held, "
                                               "and {} is the most current of them",
                                               best)
                                         : "the Redises of all voters are empty";
  if (!holders.empty()) {
    const char* const verb =
        holders.size() == 1 ? "which has no vote, holds" : "which have no vote, hold";
    const Why why{WhyCode::kNonVoterAhead, holders, {lost, verb}};
    return has_data(its) ? why.advising(Remedy::kForceHolderOrVoter, {advised(q, best), best})
                         : why.advising(Remedy::kForceHolder, {advised(q, best)});
  }
  if (!unknown.empty()) {
    const Why why{WhyCode::kNonVoterUnknown, unknown, {lost}};
    return has_data(its) ? why.advising(Remedy::kForceVoterOrHolder, {best, unknown.front()})
                         : why.advising(Remedy::kForceHolder, {unknown.front()});
  }
  // Even if the last leader shut down cleanly (`rested`), wait for non-voters if `best` has loaded
  // a snapshot. The snapshot may be old, if Redis did not save when it stopped.
  if (q.awaited.empty() || (rested && !(its.known && its.restarted))) return {};
  return {WhyCode::kAwaitsNonVoter, q.awaited, {lost}, Remedy::kForceWithoutNonVoters, {best}};
}

// Returns an objection if the Redis of `best` has failed to apply a write and has since restarted.
// After the restart, it is unknown where that Redis's data began to diverge (I15).
Why has_diverged(const Question& q, const std::string& best) {
  const Promise& its = promise_of(q, best);
  const Names sound = voters_where(q, [](const Promise* other) {
    return obeys(other) && other->diverged_at == Position{} && holds(*other) != Position{};
  });
  if (its.diverged_at == Position{} || !its.restarted || sound.empty()) return {};
  const std::string next =
      std::ranges::max(sound, {}, [&](const auto& one) { return rank(q, one, false); });
  return {WhyCode::kBestDiverged, {best}, {}, Remedy::kForceWithoutDiverged, {next}};
}

// Returns the first objection to `best`. Used when no voter is known to hold every `quorum` write.
Why doubt_about(const Question& q, const std::string& best, const Names& uncertain) {
  Why why = cannot_lead(q, best);
  if (why.empty()) why = has_diverged(q, best);
  if (why.empty()) why = held_by_files(q, best, uncertain);
  return why.empty() ? held_by_others(q, best) : why;
}

// Handles the objection `doubt` to electing `best`. After a power cut, each AOF has lost a
// different amount, so a member without a vote often holds the most data. If that is the only
// objection, that member is asked for a Promise, wins, and later hands over to a voter. Otherwise
// nobody wins, and `doubt` tells the operator why.
Choice invite_or_ask_operator(const Question& q, const std::string& best, const Names& uncertain,
                              const Why& doubt) {
  Choice choice = nobody(doubt);
  const Names more = others_with_more(q, best);
  const Promise& its = promise_of(q, best);
  if (more.empty() || q.electorate.has(more.back()) || its.checkpoint == Position{}) return choice;
  Question rest = q;
  for (const std::string& node : more) rest.others.erase(node);
  if (!is_covered_from(q, holds(its), uncertain) || !doubt_about(rest, best, uncertain).empty())
    return choice;
  choice.invited = more.back();
  const auto found = q.promises.find(choice.invited);
  const bool confirms = found != q.promises.end() && obeys(&found->second) &&
                        found->second.diverged_at == Position{} &&
                        holds(found->second) >= holds(q.others.at(choice.invited));
  return confirms ? Choice{choice.invited, {}} : choice;
}

// Returns a Choice without a winner, which says whom the election waits for. The `missing` voters
// have not answered. The `unseen` voters have answered, but their Redis has not. `best` is the
// voter that would win if both groups had lost their data.
Choice await(const Question& q, std::string best, const Names& uncertain, const Names& missing,
             const Names& unseen) {
  // Do not advise the operator to force `best` if no majority has promised. Nor advise that if the
  // Redis of `best` is empty, since absent voters may have data.
  if (!majority_promised(q) || (!best.empty() && !has_data(promise_of(q, best)))) best.clear();
  const Names disobedient = voters_where(q, disobeys);
  const bool is_certain =
      !best.empty() && disobedient.empty() && doubt_about(q, best, uncertain).empty();
  const std::string without = is_certain ? best : std::string();
  for (const auto& [voter, promise] : q.promises)
    if (defective(Defect::kForceNamesLastLeader) && led_last(q, promise)) best = voter;
  Names named = {advised(q, best)};
  if (named[0].empty() || std::ranges::count(disobedient, named[0]) > 0) named.clear();
  if (missing.empty())
    return nobody({WhyCode::kAwaitsRedis, unseen, {}, Remedy::kForceWithoutAbsent, named}, without);
  const Names broken =
      voters_where(q, [](const Promise* promise) { return obeys(promise) && !is_whole(promise); });
  std::string others;
  if (!broken.empty()) others += fmt::format("; the Redis of {} has restarted", listed(broken));
  if (!unseen.empty()) others += fmt::format("; the Redis of {} does not answer", listed(unseen));
  if (!disobedient.empty())
    others += fmt::format("; the Redis of {} cannot be controlled", with_troubles(q, disobedient));
  return nobody({WhyCode::kAwaitsData, missing, {others}, Remedy::kForceWithoutAbsent, named},
                without);
}

Choice nobody_can_lead(const Question& q) {
  const Names disobedient = voters_where(q, disobeys);
  if (disobedient.empty()) return nobody({WhyCode::kNoRedis});
  return nobody(uncontrolled(q, WhyCode::kAllUncontrolled, disobedient));
}

// --- a new cluster's first election, and forced elections ----------------------------------------

// Whether the voter's Redis was already a replica before the cluster existed, and another voter has
// all of its data. Among equal replicas, the one with the lowest id does not count as a copy.
bool is_copy(const Question& q, const std::string& voter) {
  const Provenance& own = promise_of(q, voter).provenance;
  return std::ranges::any_of(q.promises, [&](const auto& other) {
    const Provenance& its = other.second.provenance;
    return is_copy_of(own, its) && (other.first < voter || !is_copy_of(its, own));
  });
}

// Decides a new cluster's first election. No positions exist yet, so the only Redis with data wins.
Choice choose_first(const Question& q, const Names& missing) {
  if (!missing.empty()) return nobody({WhyCode::kAwaitsVotes, missing});
  Names full =
      voters_where(q, [](const Promise* promise) { return answers(promise) && !promise->empty; });
  std::erase_if(full, [&](const std::string& voter) { return is_copy(q, voter); });
  if (full.size() > 1) return nobody({WhyCode::kSeveralDataSets, full, {}, Remedy::kChooseData});
  if (!full.empty() && disobeys(&promise_of(q, full.front()))) {
    return nobody(uncontrolled(q, WhyCode::kDataUncontrolled, full));
  }
  const Names able = full.empty() ? voters_where(q, obeys) : full;
  if (able.empty()) return nobody_can_lead(q);
  // A member that has just failed as primary comes last. Next, prefer a Redis that an application
  // uses, and one whose snapshots the others can load.
  const std::string& winner = *std::ranges::max_element(able, {}, [&](const std::string& member) {
    const Promise& promise = promise_of(q, member);
    return std::tuple(!promise.reluctant, promise.provenance.use, !promise.priority_zero,
                      reachability(q, member), copied_by(q, member), liking(q, member));
  });
  // If the winner still replicates from a primary outside the cluster, elect nobody. Promoting it
  // would create a second primary for the same data.
  const Provenance& from = promise_of(q, winner).provenance;
  if (!from.linked) return {winner, {}};
  return nobody({WhyCode::kOutsidePrimary, {winner}, {from.primary}});
}

Choice choose_forced(const Question& q) {
  const Names missing = silent(q);
  if (!majority_promised(q) || (q.bootstrap && !missing.empty()))
    return nobody({WhyCode::kForceLacksVotes, missing});
  const auto found = q.promises.find(q.forced);
  if (found == q.promises.end() || !answers(&found->second))
    return nobody({WhyCode::kForceLacksRedis, {std::string(q.forced)}});
  if (!found->second.trouble.empty())
    return nobody(uncontrolled(q, WhyCode::kForceUncontrolled, {std::string(q.forced)}));
  return {std::string(q.forced), {}};
}

}  // namespace

Choice choose(const Question& q) {
  if (!q.forced.empty()) return choose_forced(q);
  Names missing = silent(q);
  if (q.bootstrap) return choose_first(q, missing);
  Names unseen = voters_where(q, [](const Promise* promise) {
    return promise != nullptr && promise->has_redis && !promise->alive;
  });

  const Names uncertain = uncertain_members(q);
  const bool whole = has_all(q, uncertain);
  const std::string best = fullest(q, whole);
  if (majority_promised(q)) {
    // A majority has promised, so no absent voter can know of a later leader. Absent voters then
    // matter only for their data. Do not wait for those whose data is not needed.
    const auto is_not_needed = [&](const std::string& voter) {
      return whole ? is_witness(q, voter) : std::ranges::count(uncertain, voter) == 0;
    };
    std::erase_if(missing, is_not_needed);
    std::erase_if(unseen, is_not_needed);
  }
  const Names& away = missing.empty() ? unseen : missing;
  if (!whole && !away.empty()) return await(q, best, uncertain, missing, unseen);
  if (best.empty()) return nobody_can_lead(q);

  const Promise& its = promise_of(q, best);
  if (!has_data(its) && !obeys(&its)) return nobody_can_lead(q);
  const Why doubt = whole ? cannot_lead(q, best) : doubt_about(q, best, uncertain);
  if (!doubt.empty()) return invite_or_ask_operator(q, best, uncertain, doubt);
  if (const std::uint64_t lag = behind(q, holds(its));
      lag > kElectionLagBytesMax && !away.empty()) {
    const Why why{WhyCode::kBestLags, away, {best, std::to_string(lag)}};
    return nobody(why.advising(Remedy::kForceDespiteLag, {advised(q, best)}), best);
  }
  return {its.apart != 0 ? with_most_writes(q, best) : best, {}, whole};
}

TEST_CASE("twin: random answers are decided as before") {
  std::mt19937 random(1);
  const auto below = [&](unsigned n) { return static_cast<unsigned>(random() % n); };
  const auto one_in = [&](unsigned n) { return below(n) == 0; };
  const auto place = [&] { return Position{one_in(8) ? 3U : 5U, 300 + below(4)}; };
  const auto maybe = [&](unsigned n) { return one_in(n) ? place() : Position{}; };
  const Names all{"a", "b", "c", "d", "e", "f", "g"};
  std::map<WhyCode, unsigned> codes;
  unsigned invited = 0;
  for (unsigned i = 0; i < cases(3'000'000); ++i) {
    Electorate electorate{1, 1, {}};
    std::ranges::sample(all, std::back_inserter(electorate.voters), 1 + below(5), random);
    std::vector<Fork> forks{{3, "r3", 120}, {5, "r5", 300}};
    if (one_in(8)) forks.resize(below(2));
    Promises promises;
    test::Answers a{electorate, promises, forks};
    const unsigned placed = below(5), rare = 3 + below(20), epoch = one_in(4) ? 7 : 5;
    const bool split = one_in(8);
    for (const std::string& node : all) {
      const bool votes = electorate.has(node);
      a.places[node] = below(2);
      if (one_in(rare)) a.witnesses.push_back(node);
      if (one_in(4 * rare)) a.awaited.push_back(node);
      if (one_in(rare)) a.preferred = node;
      if (one_in(100)) a.forced = node;
      if (one_in(votes ? 20 : 4)) {
        Holding& other = a.others[node] = {maybe(2), one_in(2), !one_in(3), maybe(2)};
        if (other.unplaced && other.restarted) other.position = {};
      }
      if (votes ? one_in(rare) : !one_in(4)) continue;
      Promise& p = promises[node];
      p.accepted = one_in(rare) ? 3 : epoch;
      p.leader_at = one_in(rare) ? Position{5, 302 + kElectionLagBytesMax} : maybe(2);
      p.has_redis = !one_in(rare);
      if (!p.has_redis) continue;
      p.alive = !one_in(rare);
      p.empty = one_in(rare);
      p.known = split || below(4) < placed;
      p.intact = p.alive && p.known && (split || one_in(2));
      p.restarted = !one_in(4);
      p.position = p.known ? place() : Position{0, maybe(2).offset};
      if (p.known && one_in(40)) p.position = {};
      if (!p.known && !one_in(4)) p.checkpoint = place();
      p.checkpoints_from = one_in(3) ? kNoLimit : maybe(3);
      p.led = one_in(3) ? p.accepted : 0;
      p.rested = p.led != 0 && one_in(2);
      if (one_in(rare)) p.trouble = "trouble";
      p.reluctant = one_in(4);
      p.priority_zero = one_in(4);
      p.copy_format = 10 + below(2);
      p.apart = split ? below(4) : 0;
      if (p.accepted >= 5) p.counted_to = maybe(4);
      while (p.led != 0 && one_in(2)) p.behind.push_back({all[below(7)], place()});
      p.diverged_at = one_in(30) ? kNoLimit : maybe(rare);
      p.provenance.linked = one_in(4);
    }
    a.bootstrap = one_in(20);
    INFO(i);
    const Choice choice = test::decide(a);
    ++codes[choice.why.code];
    invited += !choice.invited.empty();
  }
  CHECK(codes.size() == 19);
  CHECK(invited > 100);
}

}  // namespace azimuth::choice_twin

azimuth::Choice azimuth::test::same_as_twin(const Answers& a, Choice choice) {
  const Choice old = choice_twin::choose({a.electorate,
                                          a.promises,
                                          a.forks,
                                          a.preferred,
                                          a.forced,
                                          a.bootstrap,
                                          a.others,
                                          a.witnesses,
                                          a.places,
                                          {},
                                          a.awaited});
  const auto fields = [](const Choice& c) {
    return std::tie(c.winner, c.why, c.whole, c.without_absent, c.invited);
  };
  if (fields(old) != fields(choice))
    FAIL("was: " << old.winner << old.why.text() << "\nis: " << choice.winner << choice.why.text());
  return choice;
}
