// The course of a run in a FrontWorld. Connections are cut and processes paused all the time.
// Meanwhile the servers have one trouble after another: restarts, failovers, slots that move. In
// the end every session must be served again.
#pragma once

#include "tests/sim/run.h"

namespace azimuth::sim {

RunResult run_in_front(const RunOptions& options);

}  // namespace azimuth::sim
