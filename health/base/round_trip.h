// Estimates the round-trip time to another machine as in RFC 6298, and derives timeouts from it.
//
// Invariants: a timeout is never below the caller's minimum (`floor`), which applies on a fast
// network and before the first measurement. The estimate never raises a timeout above
// kDeadlineMost. Pure.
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

  // Returns an estimate based on a single measurement, such as the kernel's.
  static RoundTrip of(Duration once) {
    RoundTrip trip;
    trip.on_answer(Instant() - once, Instant());
    return trip;
  }

  // Records the answer to a request that was sent at `asked`. At most one sample is taken per round
  // trip. Each sample is capped by the previous one, so that a machine that paused once does not
  // seem far away.
  void on_answer(Instant asked, Instant now) {
    const std::int64_t taken_us = std::clamp(now - asked, Duration{}, kDeadlineMost).ms * 1000;
    // Discard the estimate if this answer took less than an eighth of the estimated time.
    if (8 * (taken_us + 1000) < smoothed_us_) *this = RoundTrip();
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
  // smoothed() and timeout() return 0 before the first measurement.
  Duration smoothed() const { return milliseconds((smoothed_us_ + 500) / 1000); }
  // Returns the time within which an answer is expected (the RTO of RFC 6298).
  Duration timeout() const { return milliseconds((smoothed_us_ + 4 * variation_us_) / 1000); }

  // Returns the timeout for an exchange of up to `trips` round trips. It is at least `floor`.
  Duration deadline(Duration floor, unsigned trips) const {
    return std::max(floor, std::min(kDeadlineMost, milliseconds(timeout().ms * trips)));
  }
  // Returns the timeout for a TCP exchange with a machine that is known to be alive. TCP doubles
  // its wait after each loss, so 64 round trips allow for five losses in a row. Those 64 round
  // trips use smoothed() instead of timeout() on purpose: timeout() adds the variation, which on a
  // fast network comes from busy machines rather than from the network.
  Duration deadline_with_losses(Duration floor) const {
    return std::max(deadline(floor, 8), std::min(kDeadlineMost, milliseconds(smoothed().ms * 64)));
  }

 private:
  std::int64_t smoothed_us_ = -1, variation_us_ = 0, last_us_ = 0;
  Instant answered_;
};

// The results of the gossip pings that this node has sent to one other node.
struct PingRecord {
  RoundTrip round_trip;
  // The number of pings that the node has answered. A rising count shows that UDP works both ways.
  std::uint64_t answers = 0;
};

}  // namespace azimuth
