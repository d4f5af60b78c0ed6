// Scenarios in which an operator declares the primary's region lost. scenarios() lists them.
#pragma once

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

void three_vote_and_the_others_read_afar(Plan& plan, Random& random);
void primary_region_dies(Stage& stage);
void region_is_given_up_alive(Stage& stage);

}  // namespace azimuth::sim
