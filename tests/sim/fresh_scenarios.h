// Scenarios about read leases: that `quorum` reads are fresh (invariant I19), and what that costs.
#pragma once

#include <vector>

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

std::vector<Scenario> fresh_scenarios();

}  // namespace azimuth::sim
