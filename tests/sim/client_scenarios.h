// Scenarios in which a scripted client sends one pipeline at a moment that random sessions hardly
// ever hit. Each fails as "stage" if its moment does not come about.
#pragma once

#include <vector>

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

std::vector<Scenario> client_scenarios();

}  // namespace azimuth::sim
