// Exponential back-off with jitter, for reconnecting after a lost connection.
//
// Invariant: the n-th delay in a row is between 50 % and 100 % of min(most, least * 2^n). So
// connections that failed together retry at different times, and none retries too often. The caller
// supplies the random number. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include "conf/instant.h"
#include "conf/limits.h"
#include "conf/result.h"

namespace azimuth {

class Backoff {
 public:
  explicit Backoff(Duration least = milliseconds(kReconnectDelayLeastMs),
                   Duration most = milliseconds(kReconnectDelayMostMs))
      : least_(least), most_(most), ceiling_(least) {
    AZIMUTH_CHECK(least.ms > 0 && least <= most);
  }

  // The delay before the next try. `random` is any 64 random bits.
  [[nodiscard]] Duration next(uint64_t random) {
    const int64_t ceiling = std::exchange(ceiling_, std::min(most_, ceiling_ + ceiling_)).ms;
    const int64_t half = ceiling / 2;
    const auto spread = static_cast<uint64_t>(ceiling - half) + 1;
    return milliseconds(std::max<int64_t>(1, half + static_cast<int64_t>(random % spread)));
  }
  // Call once a connection has succeeded and stayed up. The delays start from `least` again.
  void reset() { ceiling_ = least_; }

 private:
  Duration least_, most_, ceiling_;
};

}  // namespace azimuth
