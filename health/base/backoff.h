// How long to wait before a lost connection is tried again: doubling, bounded, jittered.
//
// Invariants: the n-th delay in a row is at least half and at most the whole of
// min(most, least * 2^n), so a crowd of connections that fell together does not come back together,
// and none of them hammers. The random number is passed in. Pure.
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
  // A try succeeded, and lasted: the next row starts from `least`.
  void reset() { ceiling_ = least_; }

 private:
  Duration least_, most_, ceiling_;
};

}  // namespace azimuth
