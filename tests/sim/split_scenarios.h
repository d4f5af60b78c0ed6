// Scenarios with the setting `partition = "merge"`. During a network partition, even the nodes
// without a majority keep accepting writes. Those writes are merged after the partition heals.
#pragma once

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

void with_splits(Plan& plan, Random& random);
// Plans a run with random machines and network conditions, as for a seed without a scenario. All
// kinds of fault occur at once, along with many long partitions.
void chaos_with_splits(Plan& plan, Random& random);

void two_against_two(Stage& stage);
void three_sides(Stage& stage);
void one_changes_sides(Stage& stage);
void side_fails_over(Stage& stage);
void cut_again_while_healing(Stage& stage);

}  // namespace azimuth::sim
