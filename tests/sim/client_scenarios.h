// Scenarios in which a scripted client sends one pipeline at a moment that random sessions hardly
// ever hit. A scenario that cannot set up its situation reports a failure of the kind "stage".
#pragma once

#include <vector>

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

std::vector<Scenario> client_scenarios();

}  // namespace azimuth::sim
