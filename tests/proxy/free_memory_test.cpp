// Tests that freed heap memory is returned to the operating system once the process is nearly idle.
#include <unistd.h>

#include <cstring>
#include <fstream>
#include <memory>
#include <vector>

#include "conf/limits.h"
#include "proxy/control/system/memory.h"
#include "tests/catch.h"

namespace azimuth::free_memory_test {

TEST_CASE("a trim has to be worth it") {
  CHECK_FALSE(worth_trimming({10 * kMiB, 2 * kMiB}));     // only the program's own overhead
  CHECK(worth_trimming({53 * kMiB, 4 * kMiB}));           // many clients have disconnected
  CHECK_FALSE(worth_trimming({530 * kMiB, 450 * kMiB}));  // most of the memory is in use
  CHECK(worth_trimming({530 * kMiB, 100 * kMiB}));
}

#ifndef AZIMUTH_SANITIZED  // sanitizers replace the allocator
namespace {

size_t resident_bytes() {
  size_t size = 0, resident = 0;
  std::ifstream("/proc/self/statm") >> size >> resident;
  return resident * static_cast<size_t>(::sysconf(_SC_PAGESIZE));
}

}  // namespace

TEST_CASE("what small pieces at the end of the heap keep there goes back") {
  std::vector<std::unique_ptr<char[]>> pieces;
  for (int i = 0; i < 40'000; ++i) {
    pieces.push_back(std::make_unique<char[]>(4000));
    std::memset(pieces.back().get(), 1, 4000);
  }
  const size_t peak = resident_bytes();
  pieces.erase(pieces.begin(), pieces.end() - 1);
  FreeMemory memory;
  // Two ticks are needed. The first may skip the trim, because the CPU time used so far makes the
  // process look busy.
  memory.on_tick(1'000'000);
  memory.on_tick(2'000'000);
  CHECK(resident_bytes() + 100 * kMiB < peak);
}
#endif

}  // namespace azimuth::free_memory_test
