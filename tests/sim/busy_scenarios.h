// Scenarios in which the primary's Redis stops answering. A busy one must be borne for long, and a
// frozen one must be replaced at once.
#pragma once

#include <vector>

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

std::vector<Scenario> busy_scenarios();

}  // namespace azimuth::sim
