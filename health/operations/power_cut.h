// Predicts whether the cluster would wait for an operator if all nodes lost power, and one voter
// stayed away (health/leadership/absent_voters.md).
//
// Invariant: no rule of the election is repeated here. The prediction describes each node as it
// would return, and asks promise_about(), choose() and AbsenceTimer. Pure.
#pragma once

#include <optional>
#include <vector>

#include "conf/instant.h"
#include "health/gossip/node_record.h"
#include "health/leadership/group_state.h"
#include "health/operations/findings.h"

namespace azimuth {

// Tells clients that rely on `quorum` writes or `strong` reads from a stray request.
class QuorumUse {
 public:
  // A pause of this length ends a series of requests.
  static constexpr Duration kPause = seconds(3600);

  void on_request(Instant now);
  // Whether a series of requests is going on, and has lasted longer than kExpectQuorumFor.
  bool is_regular(Instant now) const;

 private:
  Instant first_ = kNever, last_ = kNever;  // of the latest series
};

// Returns the finding "power_cut". It is a warning only if a stray request is the sole cause of a
// wait. Returns nullopt for a cluster of a single node.
//
// `own` is the state of a member or witness that knows the primary. `nodes` are the cluster's live
// nodes, with this one and the client nodes. `force_after` is this node's cluster.force_after_ms.
std::optional<Finding> power_cut_finding(const GroupState& own,
                                         const std::vector<const NodeRecord*>& nodes,
                                         std::optional<Duration> force_after);

}  // namespace azimuth
