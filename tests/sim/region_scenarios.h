// Troubles of a group in two regions, "eu" and "us"; rows of scenarios().
#pragma once

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

// For plans with far regions: one is cut off for `how_long`, is made the primary region, or is
// lost.
void any_region_trouble(Stage& stage, Time how_long);
// Without faults, the votes and the primary get to the region that an operator has named last.
void expect_move_to_end(Stage& stage);

// Machines 0 to 2 vote, in eu; 3 to 5 do not, in us.
void three_and_three_far_readers(Plan& plan, Random& random);
void far_readers(Stage& stage);
void region_moves(Stage& stage);
void region_moves_under_faults(Stage& stage);
void voters_in_two_regions(Plan& plan, Random& random);
void primary_stays_in_its_region(Stage& stage);

}  // namespace azimuth::sim
