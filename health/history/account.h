// Turns the members' facts into the records that operators read. This is the only place that
// decides the outcome of a change.
//
// Invariant: "nothing lost" needs a proof (README.md), so a missing fact never leads to it. The
// same holds for "the data went back". Pure.
#pragma once

#include "health/history/fact_set.h"
#include "health/history/record.h"

namespace azimuth::history {

// Malformed facts are ignored.
Report account_of(const FactSet& facts);

}  // namespace azimuth::history
