// Memory that azimuth has freed, and the C library keeps: after a peak it goes back to the system.
//
// The library gives back only what lies at the end of its heaps, and something small always does.
// To look for more (malloc_trim) holds up whoever allocates, for some milliseconds. So that is done
// while the process has next to nothing to do, and where there is much to be had. Owned by the
// control thread.
#pragma once

#include <cstddef>
#include <cstdint>

namespace azimuth {

// Of this process. 0 if the system does not say.
uint64_t process_cpu_us();
size_t process_resident_bytes();

struct MemoryUse {
  size_t resident = 0;  // bytes of the process that stand in memory
  size_t in_use = 0;    // ... that somebody has allocated
};

// Would it be noticed if what nobody uses went back? Pure.
bool worth_trimming(const MemoryUse& use);

class FreeMemory {
 public:
  void on_tick(uint64_t now_ms);

 private:
  uint64_t looked_ms_ = 0;
  uint64_t cpu_us_ = 0;  // of the process, by then
};

}  // namespace azimuth
