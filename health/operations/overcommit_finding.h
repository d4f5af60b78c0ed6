// Judges whether the kernel's memory overcommit policy may keep Redis from forking. Pure.
#pragma once

#include <optional>

#include "health/operations/findings.h"

namespace azimuth {

// `policy` is vm.overcommit_memory on Redis's machine: 0, 1 or 2. Returns nothing for a Redis that
// has no reason to fork. A cluster's `member` always has one, since it may have to send a copy.
// The finding is at most a warning.
std::optional<Finding> overcommit_finding(const RedisSight& sight, bool member, int policy);

}  // namespace azimuth
