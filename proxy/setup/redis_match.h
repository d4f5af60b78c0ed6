// Makes a new member's Redis match the Redis from which it will replicate, in start-up
// configuration such as modules. health/config/startup.h compares the two.
//
// Invariant: an existing Redis is only queried, never changed. The functions block, and throw
// errors as Refusal. Owned by the main thread.
#pragma once

#include "conf/url.h"
#include "proxy/setup/plan.h"
#include "proxy/setup/survey.h"

namespace azimuth::setup {

// Fetches the start-up configuration of `source`, the external Redis named by --from. If that Redis
// is unreachable, the returned configuration is empty, and the new node reports the cause after
// starting.
Model source_model(const Url& source, const Settings& settings);
// Fetches the start-up configuration of the primary's Redis. Throws if that Redis refuses `login`.
// Also throws if the primary does not answer, unless `force` is set.
Model primary_model(const Survey& survey, const Login& login, bool force);

// Makes the local Redis match plan.model, the Redis to replicate from. If azimuth starts the local
// Redis, adds the necessary redis.conf lines to the plan. Throws if Redis still lacks something,
// such as a module. With `force`, throws only if Redis could not load the data. Prints the
// remaining differences as warnings, unless `warns_later` is set.
void make_alike(Plan& plan, bool force, bool warns_later);
// Prints a warning for each difference between the Redis at `address` and plan.model (the Redis to
// replicate from). Returns false if the Redis at `address` does not answer yet.
bool warn_of_differences(const Plan& plan, const Endpoint& address);

}  // namespace azimuth::setup
