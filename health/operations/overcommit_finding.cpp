#include "health/operations/overcommit_finding.h"

#include <algorithm>
#include <string>

namespace azimuth {

std::optional<Finding> overcommit_finding(const RedisSight& sight, bool member, int policy) {
  const RedisState& state = sight.state;
  const bool forks =
      member || sight.appends || sight.saves.value_or(false) || state.connected_replicas != 0;
  if (!forks) return std::nullopt;
  const std::string text = "vm.overcommit_memory is " + std::to_string(policy);
  const std::string redis = "Redis at " + sight.address;
  // Policy 0, the kernel's default, refuses only requests that obviously exceed the machine's
  // memory. So a fork is safe if Redis fits into the memory twice.
  const bool fits_twice = std::max(state.memory_used, state.memory_max) <= sight.machine_bytes / 2;
  if (policy == 1 || (policy == 0 && fits_twice)) {
    return Finding{Finding::Level::kOk, "overcommit", sight.address,
                   text + (policy == 1 ? "" : ", and " + redis + " fits into the memory twice")};
  }
  return warning_of("overcommit", sight.address,
                    text + ", so " + redis + " may be unable to fork for a save or a full copy",
                    "run `sudo sysctl vm.overcommit_memory=1` on the host, and put that setting "
                    "into a file in /etc/sysctl.d");
}

}  // namespace azimuth
