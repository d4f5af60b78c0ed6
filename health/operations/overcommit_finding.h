// Judges whether the kernel's memory overcommit policy may keep Redis from forking. Pure.
#pragma once

#include <optional>

#include "health/operations/findings.h"

namespace azimuth {

// Returns a finding that is at most a warning. `policy` is vm.overcommit_memory on Redis's machine:
// 0, 1 or 2. Returns nullopt for a Redis that never forks, because it has neither persistence nor
// replicas. The Redis of a cluster `member` may always have to fork, to send a full copy.
std::optional<Finding> overcommit_finding(const RedisSight& sight, bool member, int policy);

}  // namespace azimuth
