// Scenarios in which two of an operator's tasks overlap, such as a restore and a switchover.
// procedures.h calls these tasks procedures.
#pragma once

#include <vector>

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

std::vector<Scenario> procedure_scenarios();

}  // namespace azimuth::sim
