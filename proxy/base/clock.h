// The clocks. That for leases and deadlines is monotonic and keeps running during a suspend.
//
// It uses CLOCK_BOOTTIME, not CLOCK_MONOTONIC, because an expired lease must not look valid after a
// suspended machine wakes up. Whether it also counts the time for which a hypervisor has paused a
// virtual machine depends on that hypervisor (examples/manual/consistency.md). Reading it is a vDSO
// call of about 20 ns. Thread-safe.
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

// The clock of the event loops, read at this moment. It stands still during a suspend.
// Inlined, its `timespec` would make each caller pay for the stack protector.
[[gnu::noinline]] inline std::uint64_t monotonic_ns() noexcept {
  timespec now{};
  ::clock_gettime(CLOCK_MONOTONIC, &now);
  return static_cast<std::uint64_t>(now.tv_sec * 1'000'000'000 + now.tv_nsec);
}
// A time in milliseconds that is later than all that has happened, on any thread. A loop's own
// clock is not: it stands still during a turn.
inline std::uint64_t monotonic_next_ms() noexcept { return monotonic_ns() / 1'000'000 + 1; }

}  // namespace azimuth
