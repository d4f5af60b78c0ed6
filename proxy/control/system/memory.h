// Measures this process's memory and its limit, and returns freed memory to the system.
//
// glibc's free() only shrinks a heap from its end, so one live allocation there pins all the free
// memory below. malloc_trim releases that memory, but blocks allocating threads for milliseconds.
// So the class FreeMemory trims only when the process is nearly idle and much memory can be freed.
// Workers also trim, through HeapTrimmer, after they have released clients' buffers.
#pragma once

#include <cstddef>
#include <cstdint>
#include <mutex>

namespace azimuth {

// The lowest memory limit of this process's cgroup and of the cgroup's ancestors; 0 if none is set.
std::uint64_t memory_limit_bytes();
// The machine's memory, or memory_limit_bytes() if that limit is set and lower.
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
