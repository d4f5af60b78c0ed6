// The clock for leases and deadlines. It is monotonic and keeps running during a suspend.
//
// It uses CLOCK_BOOTTIME, not CLOCK_MONOTONIC, because an expired lease must not look valid after a
// suspended laptop or a migrated virtual machine wakes up. Reading it is a vDSO call of about 20
// ns. Thread-safe.
#pragma once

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

}  // namespace azimuth
