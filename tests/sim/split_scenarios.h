// Scenarios with `partition = "merge"`: sides without a majority go on, and are merged.
#pragma once

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

void with_splits(Plan& plan, Random& random);
// The machines and the weather of an ordinary seed, in chaos with many long splits.
void chaos_with_splits(Plan& plan, Random& random);

void two_against_two(Stage& stage);
void three_sides(Stage& stage);
void one_changes_sides(Stage& stage);
void side_fails_over(Stage& stage);
void cut_again_while_healing(Stage& stage);

}  // namespace azimuth::sim
