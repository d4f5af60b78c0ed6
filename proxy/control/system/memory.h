// Measures this process's memory and its memory limit, and returns freed memory to the system.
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

// These return this process's CPU time and resident memory, or 0 if the value is unavailable.
uint64_t process_cpu_us();
size_t process_resident_bytes();

struct MemoryUse {
  size_t resident = 0;  // the process's resident set size, in bytes
  size_t in_use = 0;    // the bytes currently allocated through malloc
};

// Whether enough resident memory is unused to justify a malloc_trim(). Pure.
bool worth_trimming(const MemoryUse& use);

// Returns free heap memory to the system on request. Thread-safe.
class HeapTrimmer {
 public:
  // Calls malloc_trim() if more than `resident_bytes_max` bytes are resident and the process has
  // grown since the last trim. A limit of 0 always trims.
  void trim_above(size_t resident_bytes_max);

 private:
  std::mutex mutex_;
  size_t least_bytes_ = 0;  // the lowest resident size seen since the last trim
};

class FreeMemory {
 public:
  void on_tick(uint64_t now_ms);

 private:
  uint64_t looked_ms_ = 0;
  uint64_t cpu_us_ = 0;  // the process's CPU time as of looked_ms_
};

}  // namespace azimuth
