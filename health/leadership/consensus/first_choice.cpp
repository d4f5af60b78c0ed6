// The elections that compare no positions: a new cluster's first one, and a forced one.
#include <algorithm>
#include <tuple>

#include "health/leadership/consensus/entrants.h"

namespace azimuth::choosing {
namespace {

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

}  // namespace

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

}  // namespace azimuth::choosing
