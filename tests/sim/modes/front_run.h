// Runs one seed in a FrontWorld, where azimuth proxies Redis servers that it does not manage.
// Connections are cut and processes are paused throughout the run. Meanwhile the servers go through
// restarts, failovers and slot migrations, one at a time. At the end, every client must be served
// again, and the nodes' histories are judged.
#pragma once

#include "tests/sim/run.h"

namespace azimuth::sim {

RunResult run_in_front(const RunOptions& options);
// Runs a scenario's script (Scenario::play_in_front) instead of random faults, with one azimuth and
// no randomized clients.
RunResult run_scenario_in_front(const RunOptions& options);

}  // namespace azimuth::sim
