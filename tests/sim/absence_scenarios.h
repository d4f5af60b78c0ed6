// Scenarios in which a member stays away after a power cut. The others must go on without it if
// little is at stake, and must wait if it may alone hold a `quorum` write.
#pragma once

#include <vector>

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

std::vector<Scenario> absence_scenarios();

}  // namespace azimuth::sim
