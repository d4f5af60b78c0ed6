#include "proxy/control/system/memory.h"

#include <malloc.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <string>
#include <utility>

#include "conf/limits.h"

namespace azimuth {

// A line of /proc/self/cgroup is "0::/path" in cgroup v2, and "4:memory:/path" in v1. The loop
// reads the limit of that path and of each ancestor. In a container, the path may not exist under
// /sys/fs/cgroup. The container's own limit is then found at the root.
std::uint64_t memory_limit_bytes() {
  // cgroup v1 reports "no limit" as a huge number, greater than kUnlimited.
  constexpr std::uint64_t kUnlimited = std::uint64_t{1} << 60U;
  std::uint64_t lowest = kUnlimited;
  std::ifstream groups("/proc/self/cgroup");
  for (std::string line; std::getline(groups, line);) {
    const bool unified = line.starts_with("0::");
    const std::size_t slash = line.find('/');
    if (slash == line.npos || (!unified && line.find(":memory:") == line.npos)) continue;
    const std::string mount = unified ? "/sys/fs/cgroup" : "/sys/fs/cgroup/memory";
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

uint64_t process_cpu_us() {
  rusage use{};
  ::getrusage(RUSAGE_SELF, &use);
  const auto us = [](const timeval& time) {
    return static_cast<uint64_t>(time.tv_sec) * 1'000'000 + static_cast<uint64_t>(time.tv_usec);
  };
  return us(use.ru_utime) + us(use.ru_stime);
}

size_t process_resident_bytes() {
  size_t size = 0, resident = 0;
  std::ifstream("/proc/self/statm") >> size >> resident;
  return resident * static_cast<size_t>(::sysconf(_SC_PAGESIZE));
}

bool worth_trimming(const MemoryUse& use) {
  return use.resident > use.in_use + use.in_use / 4 + kFreeMemoryKeptBytes;
}

void HeapTrimmer::trim_above(size_t resident_bytes_max) {
  constexpr size_t kGrowthBytes = 4 * kMiB;
  const std::lock_guard<std::mutex> lock(mutex_);
  const size_t resident = process_resident_bytes();
  least_bytes_ = std::min(least_bytes_, resident);
  const size_t grown = least_bytes_ + std::max(kGrowthBytes, resident_bytes_max / 16);
  if (resident_bytes_max != 0 && resident <= std::max(resident_bytes_max, grown)) return;
  ::malloc_trim(0);
  least_bytes_ = process_resident_bytes();
}

void FreeMemory::on_tick(uint64_t now_ms) {
  if (now_ms - looked_ms_ < kFreeMemoryEveryMs) return;
  const uint64_t elapsed_us = (now_ms - std::exchange(looked_ms_, now_ms)) * 1000;
  const uint64_t now_us = process_cpu_us();
  if (now_us - std::exchange(cpu_us_, now_us) > elapsed_us / 50) return;
  const struct mallinfo2 heap = ::mallinfo2();
  if (worth_trimming({process_resident_bytes(), heap.uordblks + heap.hblkhd})) ::malloc_trim(0);
}

}  // namespace azimuth
