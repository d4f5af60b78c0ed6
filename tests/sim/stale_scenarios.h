// Scenarios in which the only replica lacks few bytes, but many seconds of writes or a `quorum`
// write, and only a witness can tell (health/leadership/absent_voters.md).
#pragma once

#include <vector>

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

std::vector<Scenario> stale_scenarios();

}  // namespace azimuth::sim
