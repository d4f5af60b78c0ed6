// I16: what the clients of a node that stays up see when the primary moves; rows of scenarios().
#pragma once

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

void three_and_a_sidecar(Plan& plan, Random& random);
// Each worker has its own link, and finds a silence by itself.
void three_and_a_sidecar_with_single_workers(Plan& plan, Random& random);

void switchovers_go_unnoticed(Stage& stage);
void subscribers_are_late(Stage& stage);
void habits_outlive_a_failover(Stage& stage);
void writers_come_after_a_freeze(Stage& stage);

}  // namespace azimuth::sim
