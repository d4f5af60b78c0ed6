// The memory of this process: its limit, its use, and the return of freed memory to the system.
//
// By itself, the C library returns free memory only from the end of a heap, where some small
// allocation usually prevents it. malloc_trim returns the rest, but blocks allocating threads for
// milliseconds. So the control thread's FreeMemory trims only when the process is nearly idle and
// much memory can be freed. Workers call the HeapTrimmer after clients' buffers have been released.
#pragma once

#include <cstddef>
#include <cstdint>
#include <mutex>

namespace azimuth {

// The lowest limit of this process's control group (v1 or v2) and its ancestors; 0: there is none.
std::uint64_t memory_limit_bytes();
// The smaller of memory_limit_bytes(), if there is a limit, and the machine's memory.
std::uint64_t usable_memory_bytes();

// Of this process. 0 if the system does not say.
uint64_t process_cpu_us();
size_t process_resident_bytes();

struct MemoryUse {
  size_t resident = 0;  // bytes of the process that stand in memory
  size_t in_use = 0;    // ... that somebody has allocated
};

// Would it be noticed if what nobody uses went back? Pure.
bool worth_trimming(const MemoryUse& use);

// For any thread.
class HeapTrimmer {
 public:
  // Trims if more than so many bytes are resident, and the process has grown since the last time.
  // With 0 it trims in any case.
  void trim_above(size_t resident_bytes_max);

 private:
  std::mutex mutex_;
  size_t least_bytes_ = 0;  // that were resident since the last trim
};

class FreeMemory {
 public:
  void on_tick(uint64_t now_ms);

 private:
  uint64_t looked_ms_ = 0;
  uint64_t cpu_us_ = 0;  // of the process, by then
};

}  // namespace azimuth
