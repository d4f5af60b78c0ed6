// Scenarios with gray failures, in which machines work badly but do not stop. They cover zones with
// a bad network or too little CPU (invariant I17), and slow disks.
#pragma once

#include <vector>

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

std::vector<Scenario> gray_scenarios();

}  // namespace azimuth::sim
