// The warning that a replica usually lacks its read lease. Pure.
#pragma once

#include <string>

#include "health/operations/findings.h"
#include "health/replication/lease_lack.h"

namespace azimuth {

inline constexpr const char* kLeaseLackFinding = "no_read_lease";
// Warns of the `lack` of the member `node`. `lack` must have a cause.
Finding lease_lack_finding(const std::string& node, const LeaseLack& lack);

}  // namespace azimuth
