// Scenarios in which azimuth or the chart starts Redis, as redis_starter.h describes.
#pragma once

#include <vector>

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

std::vector<Scenario> start_scenarios();

}  // namespace azimuth::sim
