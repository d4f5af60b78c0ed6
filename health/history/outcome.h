// Says what a change of primary has cost: what is proven, what was found, and what stays in doubt.
// Pure.
#pragma once

#include <vector>

#include "health/history/record.h"
#include "health/history/succession.h"

namespace azimuth::history {

// Fills in all that `record` says of writes. Its `kind` and `to` must be set. `all` are the changes
// in `facts`, as from successions_in().
void add_outcome(const Succession& change, const std::vector<Succession>& all, const FactSet& facts,
                 Record& record);

}  // namespace azimuth::history
