// Questions about an election's entrants, which all ways of choosing a winner share. Pure.
#pragma once

#include <algorithm>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "health/leadership/choice.h"

namespace azimuth::choosing {

using Names = std::vector<std::string>;
using Entrants = std::vector<const Entrant*>;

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

inline Names entrant_names(const Entrants& entrants) {
  Names names;
  for (const Entrant* one : entrants) names.push_back(one->node);
  return names;
}

inline bool gave_no_promise(const Entrant& one) { return one.promise == nullptr; }

inline bool may_hold_data(const Entrant& one) { return one.kind != Holding::Kind::kWitness; }

inline bool obeys(const Entrant& voter) {
  return voter.answers() && voter.promise->trouble.empty();
}

inline bool disobeys(const Entrant& voter) {
  return voter.kind >= Holding::Kind::kDown && !voter.promise->trouble.empty();
}

inline bool majority_promised(const Question& q) {
  return voters_where(q, &Entrant::promise).size() >= q.electorate.majority();
}

// Counts the voters whose Redis is new enough to load a full copy from `voter`.
inline std::size_t copied_by(const Question& q, const Entrant& voter) {
  const auto release_of = [](const Entrant& one) {
    return with_format(one.release, one.promise->copy_format);
  };
  const ServerRelease own = release_of(voter);
  return static_cast<std::size_t>(std::ranges::count_if(q.entrants, [&](const Entrant& other) {
    return other.votes && other.kind >= Holding::Kind::kDown && can_copy(own, release_of(other));
  }));
}

// Returns a Choice without a winner. `without` becomes Choice::without_absent.
inline Choice nobody(Why why, std::string without = {}) {
  return {{}, std::move(why), false, std::move(without)};
}

// Lists the members with their troubles, as in "n1 (Redis refuses ...) and n2 (...)".
inline std::string with_troubles(const Entrants& members) {
  Names names;
  for (const Entrant* one : members)
    names.push_back(one->node + " (" + one->promise->trouble + ")");
  return listed(names);
}

// Returns a reason whose sentence quotes why the Redis of each of `members` cannot be controlled.
inline Why uncontrolled(WhyCode code, const Entrants& members) {
  return {code, entrant_names(members), {with_troubles(members)}};
}

inline Choice nobody_can_lead(const Question& q) {
  const Entrants disobedient = voters_where(q, disobeys);
  if (disobedient.empty()) return nobody({WhyCode::kNoRedis});
  return nobody(uncontrolled(WhyCode::kAllUncontrolled, disobedient));
}

// Decides a new cluster's first election. No positions exist yet, so the only Redis with data wins.
Choice choose_first(const Question& q);
Choice choose_forced(const Question& q);

}  // namespace azimuth::choosing
