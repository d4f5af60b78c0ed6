// Scenarios that check that an operator's changes of ACL users and Redis settings reach all members
// (invariant I12).
#pragma once

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

// Plans a cluster in which operators change users. The last machine is a sidecar, a node with no
// Redis and no vote.
void with_users(Plan& plan, Random& random);
// Plans changes of users in a randomly drawn cluster. The cluster may have witnesses (voters
// without a Redis), members that join late, a bad network and lost disks.
void any_world_with_users(Plan& plan, Random& random);

void users_and_restarts(Stage& stage);
void one_lacks_a_user(Stage& stage);
void user_is_on_one_disk(Stage& stage);
void user_is_changed_directly(Stage& stage);
void chaos_with_users(Stage& stage);

// Waits until every operator has an answer, all members have the same users and settings, every
// replica may answer reads, and `azimuth status` has no warning about users or settings. Fails the
// run on a timeout.
void expect_alike(Stage& stage);

}  // namespace azimuth::sim
