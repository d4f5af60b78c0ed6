// The memory limit of this process's control group, such as a container's or a systemd unit's.
#pragma once

#include <cstdint>
#include <string>

namespace azimuth {

// The lowest limit of the group and its ancestors, in cgroup v1 or v2; 0 if there is none. `root`
// stands before /proc and /sys.
std::uint64_t memory_limit_bytes(const std::string& root = "");
// That limit or the machine's memory, whichever is less.
std::uint64_t usable_memory_bytes();

}  // namespace azimuth
