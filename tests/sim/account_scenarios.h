// Scenarios for what the history says after a crash or a stop. The judges hold each claim against
// the truth, so these mostly check that a true claim is made, and that no write waits for it.
#pragma once

#include <vector>

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

std::vector<Scenario> account_scenarios();

}  // namespace azimuth::sim
