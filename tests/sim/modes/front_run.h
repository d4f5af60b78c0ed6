// The course of a run in a FrontWorld. Connections are cut and processes paused all the time.
// Meanwhile the servers have one trouble after another: restarts, failovers, slots that move. In
// the end every session must be served again.
#pragma once

#include "tests/sim/run.h"

namespace azimuth::sim {

RunResult run_in_front(const RunOptions& options);
// Runs Scenario::play_in_front instead of random faults, with one azimuth and no sessions.
RunResult run_scenario_in_front(const RunOptions& options);

}  // namespace azimuth::sim
