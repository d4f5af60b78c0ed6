// Scenarios with sick zones (I17) and slow disks.
#pragma once

#include <vector>

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

std::vector<Scenario> gray_scenarios();

}  // namespace azimuth::sim
