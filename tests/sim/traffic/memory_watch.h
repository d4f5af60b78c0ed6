// Checks I8. While a client requests far more than azimuth may buffer and reads none of it, the
// heap must not grow by more than azimuth's limit. The simulated servers and sockets use almost no
// memory, so any growth is azimuth's. Under a sanitizer, the heap cannot be measured.
#pragma once

#include "conf/limits.h"
#include "tests/sim/simulation.h"

namespace azimuth::sim {

constexpr std::size_t kBufferedBytesMax = 24 * kMiB;  // limits.buffered_bytes_max

// Returns the heap bytes in use, excluding zstd's contexts. They are excluded because they do not
// depend on the clients: all simulated nodes share this heap, and each new compressed link between
// nodes takes some megabytes.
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
