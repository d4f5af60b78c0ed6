// Scenarios for a cluster in two regions, "eu" and "us". scenarios() lists them.
#pragma once

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

// Does one of three things at random: cuts a region off for `how_long`, asks to move the primary to
// a region, or declares the primary's region lost. The plan must have several regions.
void any_region_trouble(Stage& stage, Time how_long);
// Checks that the last request to move the primary to a region completes: the primary must be in
// that region, and exactly that region's members must vote. Call after the faults have ended.
void expect_move_to_end(Stage& stage);

// Machines 0 to 2 are voters in "eu". Machines 3 to 5 are members without a vote in "us".
void three_and_three_far_readers(Plan& plan, Random& random);
void far_readers(Stage& stage);
void region_moves(Stage& stage);
void region_moves_under_faults(Stage& stage);
void far_readers_on_a_good_line(Plan& plan, Random& random);
void busy_region_move(Stage& stage);
void voters_in_two_regions(Plan& plan, Random& random);
void primary_stays_in_its_region(Stage& stage);

}  // namespace azimuth::sim
