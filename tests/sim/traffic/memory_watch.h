// I8, watched from outside: while a client asks for far more than azimuth may buffer and reads none
// of it, the heap must not grow by more than azimuth's limit. The simulated servers and sockets
// hold next to nothing, so what grows is azimuth's. Under a sanitizer the heap is not seen.
#pragma once

#include "conf/limits.h"
#include "tests/sim/simulation.h"

namespace azimuth::sim {

constexpr std::size_t kBufferedBytesMax = 24 * kMiB;  // limits.buffered_bytes_max

// Without zstd's contexts. The links of all nodes share this heap, and each new one that compresses
// takes some megabytes, whatever the clients do.
std::size_t heap_bytes();

inline void watch_memory(Simulation& simulation, std::size_t machine, Time until,
                         std::size_t before = heap_bytes()) {
  if (heap_bytes() > before + kBufferedBytesMax) {
    return simulation.fail(machine, "I8", "it buffers too much for a client that does not read");
  }
  if (simulation.scheduler.now() >= until) return;
  simulation.scheduler.after(ms(20), [&simulation, machine, until, before] {
    watch_memory(simulation, machine, until, before);
  });
}

}  // namespace azimuth::sim
