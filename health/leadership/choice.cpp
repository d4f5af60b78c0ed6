#include "health/leadership/choice.h"

#include <algorithm>
#include <tuple>

#include "conf/defects.h"
#include "conf/limits.h"
#include "health/redis/server_release.h"

namespace azimuth {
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

bool is_whole(const Promise* promise) {
  if (promise == nullptr || !promise->has_redis || !promise->alive) return false;
  return promise->intact || defective(Defect::kIntactIgnored);
}

const Promise& promise_of(const Question& q, std::string_view voter) {
  return q.promises.find(voter)->second;
}

// How many could load a full copy of its Redis: older ones cannot.
std::size_t copied_by(const Question& q, const std::string& voter) {
  const unsigned own = promise_of(q, voter).copy_format;
  return voters_where(q,
                      [&](const Promise* other) {
                        return other != nullptr && other->has_redis &&
                               can_copy(own, other->copy_format);
                      })
      .size();
}

// Higher is better.
std::size_t liking(const Question& q, const std::string& voter) {
  const auto found = q.places.find(voter);
  return found == q.places.end() ? 0 : SIZE_MAX - found->second;
}

// Higher is better.
std::size_t reachability(const Question& q, const std::string& voter) {
  const auto found = q.unreached.find(voter);
  return SIZE_MAX - (found == q.unreached.end() ? 0 : found->second);
}

// Higher wins.
auto rank(const Question& q, const std::string& voter) {
  const Promise& promise = promise_of(q, voter);
  Position at = promise.position;
  if (defective(Defect::kLineagesCompared)) at.epoch = 0;
  if (defective(Defect::kHandOverWithoutTarget) && voter == q.preferred) at.epoch = UINT64_MAX;
  return std::tuple(at, voter == q.preferred, promise.apart, reachability(q, voter),
                    !promise.reluctant, copied_by(q, voter), promise.led, liking(q, voter));
}

// "n1 (Redis refuses ...) and n2 (...)"
std::string with_troubles(const Question& q, Names names) {
  for (std::string& name : names) {
    const Promise& promise = promise_of(q, name);
    name += " (" + promise.trouble + ")";
  }
  return listed(names);
}

bool obeys(const Promise* promise) {
  return promise != nullptr && promise->has_redis && promise->alive && promise->trouble.empty();
}

bool disobeys(const Promise* promise) {
  return promise != nullptr && promise->has_redis && !promise->trouble.empty();
}

// A later epoch than any of a majority has accepted never had a lease. So who led the last of these
// has by itself all that was ever acknowledged.
bool last_leader_is_whole(const Question& q) {
  std::uint64_t last = 1;
  for (const auto& [voter, promise] : q.promises) last = std::max(last, promise.accepted);
  return std::any_of(q.promises.begin(), q.promises.end(), [&](const auto& entry) {
    return entry.second.led == last && is_whole(&entry.second);
  });
}

std::size_t members_of(const Question& q) {
  const auto& voters = q.electorate.voters;
  return static_cast<std::size_t>(std::count_if(
      voters.begin(), voters.end(), [&](const std::string& each) { return !is_witness(q, each); }));
}

bool majority_promised(const Question& q) {
  return q.electorate.voters.size() - silent(q).size() >= q.electorate.majority();
}

// I3: one of those that are whole has each write that was acknowledged with `quorum`. For each is
// on copies_for() of the members, and those that are not whole are fewer. Before an electorate is
// changed, all that is older is on as many of the next one (copies_are_there); and no majority is
// without one that knows of the change once writes are counted by the next one alone. To take a
// witness for a member makes this stricter, never laxer.
bool has_all(const Question& q) {
  if (last_leader_is_whole(q)) return true;
  const std::size_t members = members_of(q);
  const std::size_t whole = voters_where(q, is_whole).size();
  return whole > 0 && whole + copies_for(q.electorate, members) > members;
}

// How far the history at `position` falls short of what the last leader is known to have had.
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

// Who led the last epoch that anybody has accepted; empty: nobody did, or it has not promised.
std::string last_leader(const Question& q) {
  std::uint64_t last = 1;
  for (const auto& [voter, promise] : q.promises) last = std::max(last, promise.accepted);
  for (const auto& [voter, promise] : q.promises)
    if (promise.led == last && promise.has_redis) return voter;
  return {};
}

// Its disk kept all that was ever acknowledged: wherever else data are, they are no more.
bool has_rested(const Question& q, const std::string& voter) {
  return voter == last_leader(q) && promise_of(q, voter).rested;
}

// I5: those without a vote would be made copies of what wins. Empty: none of them has more.
// `rested`: what wins has, and only what is known to be more speaks against that. `disk`: what wins
// is the best disk, and other disks speak against it only where both positions are known.
std::string held_by_others(const Question& q, Position than, bool rested, bool disk = false) {
  Names holders, unplaced;
  std::pair<Position, std::string> most;
  for (const auto& [node, holding] : q.others) {
    const bool comparable = than != Position{} && !holding.unplaced;
    if (disk && holding.restarted && !comparable) continue;
    if (holding.unplaced && !rested) unplaced.push_back(node);
    if (holding.position <= than) continue;
    holders.push_back(node);
    most = std::max(most, std::pair(holding.position, node));
  }
  if (holders.empty() && unplaced.empty()) return {};
  if (holders.empty()) {
    return "the Redis of " + listed(unplaced) +
           ", without a vote, may hold more, since it does not answer yet, or has restarted with "
           "data of unknown age: AZIMUTH ELECT FORCE " +
           unplaced.front() + " goes on from there";
  }
  return listed(holders) +
         (holders.size() == 1 ? ", which has no vote, holds" : ", which have no vote, hold") +
         " more: AZIMUTH ELECT FORCE " + most.second + " goes on from there";
}

// Of `full`, which hold data: those that have restarted with what their disks kept, and have lost
// the lineage (an AOF keeps none). The disk of who led last has all that was acknowledged, but what
// no disk had yet. Where that is none of them, who has followed the latest epoch comes first,
// and then whose AOF is known to reach furthest.
std::string fullest(const Question& q, const Names& full) {
  if (defective(Defect::kAnyDiskWins)) return full.front();
  const std::string last = last_leader(q);
  if (std::find(full.begin(), full.end(), last) != full.end()) return last;
  return *std::max_element(full.begin(), full.end(), [&](const auto& a, const auto& b) {
    const Promise &one = promise_of(q, a), &other = promise_of(q, b);
    return std::tie(one.accepted, one.appended) < std::tie(other.accepted, other.appended);
  });
}

// Nothing is left of what the members' Redises had in memory.
bool all_restarted(const Question& q) {
  return std::all_of(q.promises.begin(), q.promises.end(), [](const auto& entry) {
    const Promise& promise = entry.second;
    return !promise.has_redis || (promise.alive && (promise.restarted || !promise.known));
  });
}

// The first among equals: the lowest id.
std::string highest(const Question& q, const Names& names) {
  return *std::max_element(names.begin(), names.end(), [&](const auto& a, const auto& b) {
    if (defective(Defect::kLowestWins)) return rank(q, b) < rank(q, a);
    return rank(q, a) < rank(q, b);
  });
}

// Who has most of what is there, as far as anybody can say. Empty: no voter that can lead has data,
// and nothing is worth losing what others may have.
std::string best_there(const Question& q) {
  if (!majority_promised(q)) return {};
  const Names full =
      voters_where(q, [](const Promise* promise) { return obeys(promise) && !promise->empty; });
  if (full.empty()) return {};
  Names placed = full;
  std::erase_if(placed, [&](const std::string& voter) { return !promise_of(q, voter).known; });
  const std::string best = fullest(q, full);
  const bool led_last = best == last_leader(q) && !promise_of(q, best).known;
  return placed.empty() || led_last ? best : highest(q, placed);
}

// I5: no Redis that is there may hold more than that of `best`, so that only what is away is lost.
bool has_all_there(const Question& q, const std::string& best) {
  if (best.empty() || !voters_where(q, disobeys).empty()) return false;
  const Promise& promise = promise_of(q, best);
  const Names of_other_kind = voters_where(q, [&](const Promise* other) {
    return obeys(other) && !other->empty && other->known != promise.known;
  });
  return of_other_kind.empty() && held_by_others(q, promise.position, false).empty();
}

// Nobody by the rules; `why` says whom an operator may choose. `without`: Choice::without_absent.
Choice only_by_force(std::string why, std::string without = {}) {
  return {{}, std::move(why.append(kForceCosts)), false, std::move(without)};
}

// Where none that has promised is known to have all.
Choice await(const Question& q, const Names& missing, const Names& unseen) {
  const std::string best = best_there(q);
  const std::string without = has_all_there(q, best) ? best : std::string();
  const std::string force =
      "; AZIMUTH ELECT FORCE " + (best.empty() ? "<node>" : best) + " goes on without";
  if (missing.empty()) {
    return only_by_force("waiting for the Redis of " + listed(unseen) +
                             ", which may hold writes that no other has" + force,
                         without);
  }
  const Names broken = voters_where(q, [](const Promise* promise) {
    return promise != nullptr && promise->has_redis && promise->alive && !is_whole(promise) &&
           !disobeys(promise);
  });
  const Names disobedient = voters_where(q, disobeys);
  std::string why = "waiting for " + listed(missing) + ", which may hold writes that no other has";
  if (!broken.empty()) why += "; the Redis of " + listed(broken) + " has restarted";
  if (!unseen.empty()) why += "; the Redis of " + listed(unseen) + " does not answer";
  if (!disobedient.empty())
    why += "; the Redis of " + with_troubles(q, disobedient) + " cannot be controlled";
  return only_by_force(why + force, without);
}

// Its Redis is a replica from before the group, of which another voter's has all. Of equal replicas
// the one with the lowest id is none.
bool is_copy(const Question& q, const std::string& voter) {
  const Provenance& own = promise_of(q, voter).provenance;
  return q.bootstrap && std::ranges::any_of(q.promises, [&](const auto& other) {
           const Provenance& its = other.second.provenance;
           return is_copy_of(own, its) && (other.first < voter || !is_copy_of(its, own));
         });
}

// No lineage to go by, and every member's Redis seen: the one that holds anything, or most.
Choice choose_by_content(const Question& q) {
  Names full = voters_where(q, [](const Promise* promise) {
    return promise != nullptr && promise->has_redis && promise->alive && !promise->empty;
  });
  std::erase_if(full, [&](const std::string& voter) { return is_copy(q, voter); });
  if (full.size() > 1 && q.bootstrap) {
    return only_by_force(
        "the Redis of " + listed(full) +
        " hold data of unknown origin; the cluster takes one and the others become its copies: "
        "choose it by AZIMUTH ELECT FORCE <node>, or empty all but one");
  }
  const std::string best = full.empty() ? std::string() : fullest(q, full);
  if (!best.empty() && !promise_of(q, best).trouble.empty()) {
    return {{},
            "the Redis of " + with_troubles(q, {best}) +
                (full.size() == 1 ? " alone holds data" : " holds more than the others") +
                ", and cannot be controlled: fix that"};
  }
  const bool disk = !best.empty() && all_restarted(q);
  const std::string held = held_by_others(q, {}, false, disk);
  if (!held.empty() && (best.empty() || !has_rested(q, best))) {
    const std::string lost = best.empty() ? "the Redises of all voters are empty; "
                                          : "the Redis of " + listed(full) +
                                                (full.size() == 1 ? " alone holds" : " hold") +
                                                " data, of unknown age; ";
    return only_by_force(lost + held);
  }
  if (!best.empty()) return {best, {}};
  Names members = voters_where(q, obeys);
  if (members.empty()) {
    const Names disobedient = voters_where(q, disobeys);
    if (disobedient.empty()) return {{}, "no voter has a Redis that answers"};
    return {{}, "no Redis can be controlled: " + with_troubles(q, disobedient)};
  }
  // Who has just failed comes last; then an application's Redis is preferred, and one whose copies
  // others can load.
  const auto rank = [&](const std::string& member) {
    const Promise& promise = promise_of(q, member);
    return std::tuple(!promise.reluctant, promise.provenance.use, reachability(q, member),
                      copied_by(q, member), liking(q, member));
  };
  return {*std::max_element(members.begin(), members.end(),
                            [&](const auto& a, const auto& b) { return rank(a) < rank(b); }),
          {}};
}

// All have restarted: `known` from RDB files, and `marked` from append-only files. An AOF wins only
// if it is known to hold all that the best RDB file does. Otherwise the choice is left empty: that
// RDB file is then no older than any mark.
Choice choose_by_marks(const Question& q, const Names& known, const Names& marked) {
  const std::string& best = *std::ranges::max_element(marked, {}, [&](const std::string& voter) {
    return std::pair(promise_of(q, voter).appended, promise_of(q, voter).trouble.empty());
  });
  const Promise& promise = promise_of(q, best);
  if (promise.appended <= promise_of(q, highest(q, known)).position) return {};
  if (!promise.trouble.empty()) {
    return {{},
            "the Redis of " + with_troubles(q, {best}) +
                " holds more than the others, and cannot be controlled: fix that"};
  }
  const std::string held = held_by_others(q, promise.appended, false, true);
  if (!held.empty()) return only_by_force(best + " is the most current of the voters; " + held);
  return {best, {}};
}

// I3: as many as a quorum takes, or who led last, have restarted with what their disks kept, and
// nobody can say how much that is: it may be more than those have of whom that is known. (Not so if
// who led last is one of these, and ended in an orderly way: it has all.) Neither a winner nor a
// reason: nothing speaks against them.
Choice choose_beside_unplaced(const Question& q, const Names& known) {
  const Names unplaced = voters_where(q, [](const Promise* promise) {
    return promise != nullptr && promise->has_redis && promise->alive && !promise->known &&
           !promise->empty;
  });
  const std::string last = last_leader(q);
  const bool led_last = std::find(known.begin(), known.end(), last) != known.end();
  const bool last_is_unplaced = std::find(unplaced.begin(), unplaced.end(), last) != unplaced.end();
  const bool its_disk = last_is_unplaced && voters_where(q, is_whole).empty();
  if (its_disk && all_restarted(q)) return choose_by_content(q);
  if (led_last && promise_of(q, last).rested) return {};
  // One AOF without a mark may hold more than all that have one.
  const auto marked = [&](const std::string& voter) {
    return promise_of(q, voter).marked && promise_of(q, voter).appended != Position{};
  };
  if (all_restarted(q) && !unplaced.empty() && std::ranges::all_of(unplaced, marked)) {
    return choose_by_marks(q, known, unplaced);
  }
  if (unplaced.size() < copies_for(q.electorate, members_of(q)) && !its_disk) return {};
  // All were stopped at once, and some came back early enough to copy from the last leader. Its AOF
  // has all, since it ended in an orderly way.
  if (last_is_unplaced && has_rested(q, last) && promise_of(q, last).marked) {
    return choose_by_content(q);
  }
  const std::string best = fullest(q, unplaced);
  return only_by_force("the Redis of " + listed(unplaced) +
                       " have restarted with data of unknown age, which may be more than that "
                       "of " +
                       listed(known) + ": AZIMUTH ELECT FORCE " + best + " goes on from there");
}

// No side had a majority, and `best` left the common history last. A side that has written more
// wins instead if it cannot lack a `quorum` write: fewer members are ahead of it than hold each
// (I3).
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

// To promote a replica whose primary lives elsewhere would make two primaries of one data set.
Choice choose_first(const Question& q, const Names& missing) {
  if (!missing.empty()) return {{}, "waiting for the vote of " + listed(missing)};
  Choice choice = choose_by_content(q);
  if (choice.winner.empty() || !promise_of(q, choice.winner).provenance.linked) return choice;
  return {{},
          "the Redis of " + choice.winner + " is a replica of " +
              promise_of(q, choice.winner).provenance.primary +
              ", which is no member: start azimuth beside that primary, too"};
}

Choice choose_forced(const Question& q) {
  const Names missing = silent(q);
  const std::size_t promised = q.electorate.voters.size() - missing.size();
  if (promised < q.electorate.majority() || (q.bootstrap && !missing.empty()))
    return {{}, "an election by force needs the votes of more voters: " + listed(missing)};
  const auto found = q.promises.find(q.forced);
  if (found == q.promises.end() || !found->second.has_redis || !found->second.alive)
    return {{}, std::string(q.forced) + " has no Redis that answers"};
  if (!found->second.trouble.empty())
    return {{},
            "the Redis of " + with_troubles(q, {std::string(q.forced)}) + " cannot be controlled"};
  return {std::string(q.forced), {}};
}

}  // namespace

std::string listed(const std::vector<std::string>& names) {
  std::string text;
  for (std::size_t i = 0; i < names.size(); ++i) {
    if (i > 0) text += i + 1 == names.size() ? " and " : ", ";
    text += names[i];
  }
  return text;
}

std::string without_force(const std::string& why) {
  const std::size_t advice = why.find(kForceCommand);
  return advice == std::string::npos ? why : why.substr(0, why.find_last_of(";:", advice));
}

std::size_t copies_for(const Electorate& electorate, std::size_t members) {
  const std::size_t found_by_all = electorate.voters.size() + 1 - electorate.majority();
  return std::max<std::size_t>(std::min(std::max<std::size_t>(found_by_all, 2), members), 1);
}

Choice choose(const Question& q) {
  if (!q.forced.empty()) return choose_forced(q);
  Names missing = silent(q);
  if (q.bootstrap) return choose_first(q, missing);

  const bool promised = majority_promised(q);
  const bool whole = promised && has_all(q);
  // A majority tells of each epoch that had a lease; a witness knows of no data beside.
  if (promised) std::erase_if(missing, [&](const auto& voter) { return is_witness(q, voter); });
  const Names unseen = voters_where(q, [](const Promise* promise) {
    return promise != nullptr && promise->has_redis && !promise->alive;
  });
  if (!whole && !(missing.empty() && unseen.empty())) return await(q, missing, unseen);

  Names eligible = voters_where(q, [](const Promise* promise) {
    return promise != nullptr && promise->has_redis && promise->alive && promise->known;
  });
  if (eligible.empty()) {
    if (missing.empty() && unseen.empty()) return choose_by_content(q);
    return {{},
            "no Redis with the cluster's data answers; waiting for " +
                listed(missing.empty() ? unseen : missing)};
  }
  if (!whole) {
    Choice choice = choose_beside_unplaced(q, eligible);
    if (!choice.winner.empty() || !choice.why.empty()) return choice;
  }
  std::string winner = highest(q, eligible);
  if (!promise_of(q, winner).trouble.empty()) {
    // It can be no primary. Who holds as much may be one in its place.
    const Position most = promise_of(q, winner).position;
    std::erase_if(eligible, [&](const std::string& voter) {
      const Promise& promise = promise_of(q, voter);
      return !promise.trouble.empty() || promise.position < most;
    });
    if (eligible.empty()) {
      return only_by_force("the Redis of " + with_troubles(q, {winner}) +
                           " holds more than the others, and cannot be controlled: fix that; "
                           "AZIMUTH ELECT FORCE <node> goes on without what it alone holds");
    }
    winner = highest(q, eligible);
  }
  const std::uint64_t lag = behind(q, promise_of(q, winner).position);
  if (lag > kElectionLagBytesMax && !(missing.empty() && unseen.empty())) {
    return only_by_force(winner + " is the most current and lacks " + std::to_string(lag) +
                             " bytes of the last primary; waiting for " +
                             listed(missing.empty() ? unseen : missing) + "; AZIMUTH ELECT FORCE " +
                             winner + " loses them",
                         winner);
  }
  const std::string held =
      whole ? std::string()
            : held_by_others(q, promise_of(q, winner).position, has_rested(q, winner));
  if (!held.empty()) {
    return only_by_force("no majority of the voters has kept what it held, and " + winner +
                         " is the most current of them; " + held + ", AZIMUTH ELECT FORCE " +
                         winner + " without what it lacks");
  }
  if (promise_of(q, winner).apart != 0) winner = with_most_writes(q, winner);
  return {winner, {}, whole};
}

}  // namespace azimuth
