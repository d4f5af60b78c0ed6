// Tells the operator that the cluster has lost all its data. Pure.
#pragma once

#include <cstdint>
#include <optional>

#include "health/history/record.h"
#include "health/operations/findings.h"

namespace azimuth {

// Returns a warning for an hour after a primary has started empty, unless a restore has followed.
// It ends by itself, because nothing needs to be repaired in a cache.
std::optional<Finding> started_empty(const history::Report& report, std::int64_t now_unix_ms);

}  // namespace azimuth
