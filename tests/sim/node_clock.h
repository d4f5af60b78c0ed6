// A machine's monotonic clock: started at some instant of its own, and a little fast or slow.
//
// Invariant: at() never goes back. It goes on while the processes of the machine are paused, as
// CLOCK_BOOTTIME does. Pure.
#pragma once

#include <cstdint>

#include "conf/instant.h"
#include "tests/sim/scheduler.h"

namespace azimuth::sim {

struct NodeClock {
  std::int64_t offset_ms = 0;
  std::int64_t drift_ppm = 0;  // parts per million; positive: runs fast

  std::int64_t micros_at(Time now) const {
    return offset_ms * 1000 + now * (1'000'000 + drift_ppm) / 1'000'000;
  }
  Instant at(Time now) const { return {micros_at(now) / 1000}; }

  // The first true time at which the clock shows that or more.
  Time when_micros(std::int64_t micros) const {
    Time guess = (micros - offset_ms * 1000) * 1'000'000 / (1'000'000 + drift_ppm) - 2;
    while (micros_at(guess) < micros) ++guess;
    return guess;
  }
  Time when(Instant instant) const { return when_micros(instant.ms * 1000); }
};

}  // namespace azimuth::sim
