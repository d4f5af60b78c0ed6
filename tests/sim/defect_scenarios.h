// Scenarios that stage one fault at one exact moment, where random clients and faults meet it only
// in some seeds. Most show a deliberate defect (defects.cpp).
#pragma once

#include <vector>

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

std::vector<Scenario> defect_scenarios();

}  // namespace azimuth::sim
