// Scenarios for a cluster in two regions, "eu" and "us". scenarios() lists them.
#pragma once

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

// Picks at random whether a region is cut off for `how_long`, made the primary region, or declared
// lost. The plan must have several regions.
void any_region_trouble(Stage& stage, Time how_long);
// Checks that the votes and the primary reach the region that an operator named last. Call after
// the faults have ended.
void expect_move_to_end(Stage& stage);

// Machines 0 to 2 are voters in "eu". Machines 3 to 5 are members without a vote in "us".
void three_and_three_far_readers(Plan& plan, Random& random);
void far_readers(Stage& stage);
void region_moves(Stage& stage);
void region_moves_under_faults(Stage& stage);
void voters_in_two_regions(Plan& plan, Random& random);
void primary_stays_in_its_region(Stage& stage);

}  // namespace azimuth::sim
