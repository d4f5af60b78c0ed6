// Scenarios in which a subscriber must not miss what a single Redis would give it (I4 and I16).
#pragma once

#include <vector>

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

std::vector<Scenario> subscriber_scenarios();

}  // namespace azimuth::sim
