// Scenarios with two procedures (procedures.h).
#pragma once

#include <vector>

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

std::vector<Scenario> procedure_scenarios();

}  // namespace azimuth::sim
