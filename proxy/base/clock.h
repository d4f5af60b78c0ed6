// Functions that read the system's clocks. Leases and deadlines use clock_now(), which is monotonic
// and keeps running while the machine is suspended.
//
// It uses CLOCK_BOOTTIME, not CLOCK_MONOTONIC, because an expired lease must not look valid after a
// suspended machine wakes up. In a paused virtual machine, the hypervisor determines whether this
// clock keeps running (examples/manual/consistency.md). Reading the clock is a vDSO call of about
// 20 ns. Thread-safe.
#pragma once

#include <cstdint>
#include <ctime>

#include "conf/instant.h"

namespace azimuth {

inline Instant clock_now() noexcept {
  timespec now{};
  ::clock_gettime(CLOCK_BOOTTIME, &now);
  return {now.tv_sec * 1000 + now.tv_nsec / 1'000'000};
}

// Returns the offset to add to clock_now() to get Unix time.
inline Duration clock_day() noexcept {
  timespec day{};
  ::clock_gettime(CLOCK_REALTIME, &day);
  return Instant{day.tv_sec * 1000 + day.tv_nsec / 1'000'000} - clock_now();
}

// Returns CLOCK_MONOTONIC in nanoseconds. This is the clock of the event loops, and it stops while
// the machine is suspended. Not inlined, because the local `timespec` would add the cost of the
// stack protector to every caller.
[[gnu::noinline]] inline std::uint64_t monotonic_ns() noexcept {
  timespec now{};
  ::clock_gettime(CLOCK_MONOTONIC, &now);
  return static_cast<std::uint64_t>(now.tv_sec * 1'000'000'000 + now.tv_nsec);
}
// Returns the monotonic time rounded up to the next millisecond, which is later than every past
// event on any thread. A loop's cached time cannot promise that, because it does not advance during
// an iteration.
inline std::uint64_t monotonic_next_ms() noexcept { return monotonic_ns() / 1'000'000 + 1; }

}  // namespace azimuth
