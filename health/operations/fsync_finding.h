// Whether a member's Redis has the settings that I18 needs. Pure.
#pragma once

#include <optional>
#include <string_view>

#include "health/operations/findings.h"

namespace azimuth {

// `fsync` and `skips_on_rewrite` are the values of appendfsync and no-appendfsync-on-rewrite.
// Returns nothing without `appendfsync always`, by which an operator asks for that guarantee.
// If only some members have it, the cluster's own comparison says so (health/config).
std::optional<Finding> fsync_finding(const RedisSight& sight, std::string_view fsync,
                                     std::string_view skips_on_rewrite);

}  // namespace azimuth
