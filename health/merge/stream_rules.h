// The rules for a stream that both sides have written.
//
// Invariants: no entry of the winner is removed or skipped. No group is given an entry again that
// it has acknowledged on the loser, unless that entry is older than the fork and the group cannot
// be moved past it. Pure.
#pragma once

#include "health/merge/plan.h"

namespace azimuth::merge {

// Adds to `plan`. The writes of `change` are the loser's commands.
void plan_stream(const Change& change, const Touch& winner, const Present& present, Plan& plan);

}  // namespace azimuth::merge
