// Scenarios that check what the clients of a surviving node see when the primary moves (invariant
// I16 in session/invariants.md). scenarios() lists these scenarios.
#pragma once

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

void three_and_a_sidecar(Plan& plan, Random& random);
// Like three_and_a_sidecar(), but gives each node a single worker thread. With several workers,
// each would have its own connection to the primary, and would have to detect a frozen primary
// separately.
void three_and_a_sidecar_with_single_workers(Plan& plan, Random& random);

void switchovers_go_unnoticed(Stage& stage);
void subscribers_are_late(Stage& stage);
void habits_outlive_a_failover(Stage& stage);
void writers_come_after_a_freeze(Stage& stage);

}  // namespace azimuth::sim
