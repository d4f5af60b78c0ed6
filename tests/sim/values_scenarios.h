// Scenarios in which an operator changes the cluster's values. ValuesJudge (I21) decides which
// writes count as `quorum` writes, so these mostly make a weaker acknowledgement show.
#pragma once

#include <vector>

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

// Fails the run unless all running nodes soon use the changes that were answered.
void expect_values_in_force(Stage& stage);

std::vector<Scenario> values_scenarios();

}  // namespace azimuth::sim
