// The round trip to another machine, smoothed as in RFC 6298, and the rule by which deadlines
// follow it.
//
// Invariants: no deadline is below its floor, which is what it is on a short line and before
// anything is measured. None grows beyond kDeadlineMost. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <utility>

#include "conf/instant.h"

namespace azimuth {

class RoundTrip {
 public:
  static constexpr Duration kDeadlineMost = seconds(30);

  // Of a line that was measured once, or by the kernel.
  static RoundTrip of(Duration once) {
    RoundTrip trip;
    trip.on_answer(Instant() - once, Instant());
    return trip;
  }

  // An answer has come `now` to what was sent at `asked`. One answer counts for each round trip,
  // and no more than the one before it: a machine that stood still is not far away.
  void on_answer(Instant asked, Instant now) {
    const std::int64_t taken_us = std::clamp(now - asked, Duration{}, kDeadlineMost).ms * 1000;
    if (8 * (taken_us + 1000) < smoothed_us_) *this = RoundTrip();  // no long line is so quick
    if (known() && asked < answered_) return;
    answered_ = now;
    const std::int64_t sample_us = std::min(taken_us, std::exchange(last_us_, taken_us));
    if (!known()) {
      smoothed_us_ = taken_us;
      variation_us_ = taken_us / 2;
      return;
    }
    variation_us_ += (std::abs(smoothed_us_ - sample_us) - variation_us_) / 4;
    smoothed_us_ += (sample_us - smoothed_us_) / 8;
  }

  bool known() const { return smoothed_us_ >= 0; }
  // 0 unless known(), as is timeout().
  Duration smoothed() const { return milliseconds((smoothed_us_ + 500) / 1000); }
  // An answer that takes longer is late.
  Duration timeout() const { return milliseconds((smoothed_us_ + 4 * variation_us_) / 1000); }

  // How long to wait for what takes up to `trips` round trips.
  Duration deadline(Duration floor, unsigned trips) const {
    return std::max(floor, std::min(kDeadlineMost, milliseconds(timeout().ms * trips)));
  }
  // The same for anything over TCP to a machine that is known to live. TCP doubles its wait with
  // each loss in a row, so five of them take this long. The variation is left out, because on a
  // short line it is a busy machine's and not the line's.
  Duration deadline_with_losses(Duration floor) const {
    return std::max(deadline(floor, 8), std::min(kDeadlineMost, milliseconds(smoothed().ms * 64)));
  }

 private:
  std::int64_t smoothed_us_ = -1, variation_us_ = 0, last_us_ = 0;
  Instant answered_;
};

// What gossip's pings have shown of another node.
struct PingRecord {
  RoundTrip round_trip;
  std::uint64_t answers = 0;  // grows as long as datagrams get there and back
};

}  // namespace azimuth
