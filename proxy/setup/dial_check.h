// Finds out, before a node starts, whether an adopted Redis may connect to a loopback port of
// azimuth's, which it must do to replicate (health/redis/dial_watch.h).
//
// Invariants: Redis keeps its data, and ends with the role and the primary that it had. If Redis
// refuses a test's commands, the test passes. The functions block, do nothing for a Redis that
// azimuth starts, and throw errors as Refusal. Owned by the main thread.
#pragma once

#include "proxy/setup/plan.h"

namespace azimuth::setup {

// Tests a primary that serves clients, by MIGRATE with COPY of one small key to a port that does
// not answer. That stalls Redis for 10 ms. Passes if no such key is found. With `force`, a failure
// is only a warning.
void check_dial_at_primary(const RedisChoice& redis, bool force);
// Tests a Redis that is about to become a member's replica, by pointing it at a port that does not
// answer, and back. Its replication pauses until it connects, or for two seconds if it does not.
void check_dial_at_joiner(const RedisChoice& redis);

}  // namespace azimuth::setup
