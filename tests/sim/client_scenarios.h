// Scenarios in which a scripted client sends one pipeline at a moment that the randomized clients
// hardly ever hit. If a scenario cannot set up the situation that it tests, the run fails with the
// label "stage".
#pragma once

#include <vector>

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

std::vector<Scenario> client_scenarios();

}  // namespace azimuth::sim
