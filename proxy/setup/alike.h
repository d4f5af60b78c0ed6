// Makes a new member's Redis like the one that it will copy, as far as only its start can do that.
// health/config/startup.h compares. Blocks; faults are thrown as Refusal. Owned by the main thread.
#pragma once

#include "proxy/setup/plan.h"
#include "proxy/setup/survey.h"

namespace azimuth::setup {

// A source that cannot be asked tells nothing: the node then says why.
Model source_model(const Url& source, const Settings& settings);
// Without `force`, the primary has to answer.
Model primary_model(const Survey& survey, const Login& login, bool force);

// Gives a Redis of azimuth's own the lines for plan.model, and refuses a Redis that then still
// lacks something. `force` leaves only a refusal of one that cannot load the data. Warns of the
// other differences, unless `warns_later`.
void make_alike(Plan& plan, bool force, bool warns_later);
// Warns of the differences of the running Redis at `address`. False if it does not answer yet.
bool warn_of_differences(const Plan& plan, const Endpoint& address);

}  // namespace azimuth::setup
