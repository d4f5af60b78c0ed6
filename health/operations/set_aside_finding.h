// Tells the operator that a member holds writes that the cluster's data lacks. Pure.
#pragma once

#include <string>

#include "health/merge/set_aside.h"
#include "health/operations/findings.h"

namespace azimuth {

// Returns a warning, not a problem: the cluster works, and a conflict log from before an upgrade
// must not change the exit code of `azimuth doctor`. `held.any()` must be true.
Finding writes_set_aside(const std::string& member, const SetAside& held);

}  // namespace azimuth
