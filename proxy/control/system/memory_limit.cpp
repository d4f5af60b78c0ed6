#include "proxy/control/system/memory_limit.h"

#include <unistd.h>

#include <algorithm>
#include <fstream>

namespace azimuth {

// cgroups(7): a line is "0::/path" in v2 and "4:memory:/path" in v1. A container may see its own
// group as the root under the host's path, so every ancestor is tried.
std::uint64_t memory_limit_bytes(const std::string& root) {
  constexpr std::uint64_t kUnlimited = std::uint64_t{1} << 60U;  // v1 shows a number above this
  std::uint64_t lowest = kUnlimited;
  std::ifstream groups(root + "/proc/self/cgroup");
  for (std::string line; std::getline(groups, line);) {
    const bool unified = line.starts_with("0::");
    const std::size_t slash = line.find('/');
    if (slash == line.npos || (!unified && line.find(":memory:") == line.npos)) continue;
    const std::string mount = root + (unified ? "/sys/fs/cgroup" : "/sys/fs/cgroup/memory");
    for (std::string group = line.substr(slash);; group.resize(group.rfind('/'))) {
      std::ifstream file(mount + group + (unified ? "/memory.max" : "/memory.limit_in_bytes"));
      if (std::uint64_t bytes = 0; file >> bytes) lowest = std::min(lowest, bytes);
      if (group.empty()) break;
    }
  }
  return lowest == kUnlimited ? 0 : lowest;
}

std::uint64_t usable_memory_bytes() {
  const auto machine =
      static_cast<std::uint64_t>(::sysconf(_SC_PHYS_PAGES) * ::sysconf(_SC_PAGESIZE));
  const std::uint64_t limit = memory_limit_bytes();
  return limit != 0 ? std::min(limit, machine) : machine;
}

}  // namespace azimuth
