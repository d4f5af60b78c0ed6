// Checks that a member's Redis is configured so that `quorum` writes survive a power cut (I18).
// Pure.
#pragma once

#include <optional>
#include <string_view>

#include "health/operations/findings.h"

namespace azimuth {

// Returns the finding on whether Redis syncs each write to its disk. `fsync` and `skips_on_rewrite`
// are the values of appendfsync and no-appendfsync-on-rewrite. Returns nullopt unless `fsync` is
// "always", since only that value asks for writes to survive a power cut. Differences between
// members are reported by health/config.
std::optional<Finding> fsync_finding(const RedisSight& sight, std::string_view fsync,
                                     std::string_view skips_on_rewrite);

}  // namespace azimuth
