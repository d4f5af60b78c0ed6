// Scenarios in which operators change users and settings (I12).
#pragma once

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

// The last machine is a sidecar.
void with_users(Plan& plan, Random& random);
// The world of any seed, with witnesses, late members, bad weather and lost disks.
void any_world_with_users(Plan& plan, Random& random);

void users_and_restarts(Stage& stage);
void one_lacks_a_user(Stage& stage);
void user_is_on_one_disk(Stage& stage);
void user_is_changed_directly(Stage& stage);
void chaos_with_users(Stage& stage);

// Fails the run unless, soon, every operator is answered, all members are alike, every replica may
// answer reads, and `azimuth status` has nothing to say of users and settings.
void expect_alike(Stage& stage);

}  // namespace azimuth::sim
