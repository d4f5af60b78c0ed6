// Checks that azimuth's memory is bounded (invariant I8). While a client requests far more data
// than azimuth may buffer and reads none of it, the heap must not grow by more than azimuth's
// limit. The simulated servers and sockets use almost no memory, so any growth is azimuth's. Under
// a sanitizer, the heap cannot be measured.
#pragma once

#include "conf/limits.h"
#include "tests/sim/simulation.h"

namespace azimuth::sim {

// The value of the setting limits.buffered_bytes_max in every simulated azimuth.
constexpr std::size_t kBufferedBytesMax = 24 * kMiB;

// Returns the heap bytes in use, excluding zstd's contexts. Each new compressed connection between
// any two simulated nodes allocates some megabytes of contexts, which would otherwise be mistaken
// for a client's buffers.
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
