// Decides who wins an election, from one list of what the members hold.
//
// Invariants:
//   - Nobody wins while a member that answers is known to hold more of the same history, or while
//     an absent one may alone hold a `quorum` write (I3, I5). README.md says what is known.
//   - Offsets of unrelated replication histories are never compared. All positions refer to one
//     fork table, which lists where each epoch began (group_state.h).
//   - Writes made without a majority during a network split do not raise a position. Only the
//     point at which the data left the majority's history counts (splits.md).
//   - A new cluster's first election and an operator's forced election are exempt from these rules.
//
// Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "conf/limits.h"
#include "health/base/why.h"
#include "health/leadership/consensus/absence.h"
#include "health/leadership/consensus/holding.h"
#include "health/leadership/group_state.h"
#include "health/leadership/leadership_messages.h"
#include "health/redis/server_release.h"

namespace azimuth {

// Data is stale if it lacks both more than kStaleLagBytes and more than the last kStaleLag of the
// primary's writes. Back-pressure's defaults let a replica lag that far. StaleRecord shows
// when less than that is stale.
inline constexpr std::uint64_t kStaleLagBytes = 48 * kMiB;
inline constexpr Duration kStaleLag = seconds(5);

using Promises = std::map<std::string, Promise, std::less<>>;  // by voter

// A node in an election, with what it holds.
struct Entrant : Holding {
  std::string node;
  // Null if the node has not promised. A non-voter promises only if it is invited or forced.
  const Promise* promise = nullptr;
  bool votes = false;
  bool awaited = false;  // a non-voter that has not answered this ballot, and is worth waiting for

  // The rest decides only between voters with equal data.
  std::size_t unreached = 0;   // how many nodes cannot reach it by TCP
  std::size_t place = 0;       // its rank by cluster.prefer; lower is better
  ServerRelease release = {};  // stands in for a Promise::copy_format of 0
};

// Lists the voters, and then the members without a vote, whose data is in `reports`. A voter that
// cannot vote, as after losing its state, is listed twice: as an absent voter, and with its report.
// `witnesses` are known to have no Redis, unless their promise says otherwise. The list points into
// `promises`.
std::vector<Entrant> list_entrants(const Electorate& electorate, const Promises& promises,
                                   Holdings reports = {},
                                   const std::vector<std::string>& witnesses = {},
                                   const std::vector<std::string>& awaited = {});

struct Question {
  const Electorate& electorate;
  std::vector<Entrant> entrants;
  const std::vector<Fork>& forks;
  // The successor of a planned switchover, if any. It wins among voters with equal data.
  std::string_view preferred = {};
  std::string_view forced = {};  // the winner that an operator has forced, or empty
  bool bootstrap = false;
  Stake accepted = Stake::kNothing;  // what may be lost by going on without the absent voters
  // Whether a sound file of the last leader may end the wait for absent members (absent_voters.md).
  bool trusts_leader = true;
};

struct Choice {
  std::string winner;  // the node to become primary; empty if there is none yet
  Why why;             // why there is no winner; empty if there is one
  bool whole = false;  // the winner has every `quorum` write, so no more answers are needed
  // The voter that would win if the election stopped waiting for absent members. It is set only if
  // their absence is the sole obstacle. So it is empty if no voter has data, if another node may
  // hold more, or if no majority has promised.
  std::string without_absent = {};
  // A member without a vote that has reported more data than any voter. The caller should ask it
  // for a Promise. The member wins if its Promise confirms that report.
  std::string invited = {};
  // The voters that may hold more than any that answers, and what going on without them may lose.
  std::vector<std::string> absent = {};
  Stake stake = Stake::kNothing;
  // Says for operators why the best data is stale, unless `why` does. Empty, or begins with "; ".
  std::string lack = {};
  // `whole` holds, and rests on no file, since the winner's Redis is intact. The history says so.
  bool keeps_quorum = false;
};

// Returns how many copies a `quorum` write needs, so that every majority of voters includes one.
// `members` is the number of voters with a Redis. The result is at least two if `members` allows.
std::size_t copies_for(const Electorate& electorate, std::size_t members);

Choice choose(Question question);

}  // namespace azimuth
