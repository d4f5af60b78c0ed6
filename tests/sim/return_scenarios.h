// Scenarios in which it matters who returns after a failure, and with what: the last leader with a
// sound file or an old one, or a replica that has long been away.
#pragma once

#include <vector>

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

std::vector<Scenario> return_scenarios();

}  // namespace azimuth::sim
