// Gathers the facts that concern one change of primary. Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "conf/split_epoch.h"
#include "health/history/facts.h"
#include "health/leadership/era.h"

namespace azimuth::history {

// A change of primary, with the other facts that concern it.
struct Succession : Began {
  Resigned resigned = {};
  std::vector<Tail> tails = {};
  std::optional<AofRead> aof = {};  // of the primary whose writes are at stake
  // No fact says that `before` began, although earlier terms are known. Its primary may have
  // crashed before it led, and then no other record covers the term that it followed.
  bool follows_gap = false;
  // `before` had only `quorum` writes, and the new primary began with all that were acknowledged.
  bool keeps_acknowledged = false;

  bool in_split() const { return is_split_epoch(term.epoch); }
  bool same_process() const { return term.lineage == before.lineage; }
  bool begins_era() const {
    return before.epoch != 0 && era_of(term.epoch) != era_of(before.epoch);
  }
  // Whether no other primary can have led since `before`. A majority would have accepted its epoch,
  // and one of that majority has voted in this election.
  bool is_direct() const {
    return !forced && !begins_era() && !follows_gap &&
           (last_accepted != 0 ? last_accepted : term.epoch - 1) == before.epoch;
  }
  // Whether the new primary has taken over the data of `before`, as far as `holds` says.
  bool continues() const { return holds && is_direct() && !in_split() && !restored; }
  // Whether the former primary was stopped in order, and the new one's node has restarted too.
  bool follows_stop() const { return resigned.stops && !vacant_ms; }
  // The term whose writes may be lost. A side without a majority risks its own writes.
  const Term& at_stake() const { return in_split() ? term : before; }
};

// Returns the changes of primary, oldest first.
std::vector<Succession> successions_in(const FactSet& facts);

// Whether no write of `tail` was acknowledged. A tail is what the primary lacked when its member
// returned, so that also needs each change of `all` between `change` and then.
bool is_unacknowledged(const Tail& tail, const Succession& change,
                       const std::vector<Succession>& all);

// Names the primary of `term` in a sentence, even if it is unknown.
std::string primary_of(const Term& term);

}  // namespace azimuth::history
