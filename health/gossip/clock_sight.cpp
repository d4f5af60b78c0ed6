#include "health/gossip/clock_sight.h"

namespace azimuth {
namespace {

// A faster answer gives a more exact estimate, so slower answers are normally ignored. But once the
// estimate is this old, any answer replaces it, since clocks drift and get reset.
constexpr Duration kSightLasts = seconds(10);
// This much skew is clearly a fault: clocks that use NTP are only a few milliseconds apart.
constexpr Duration kAheadMost = milliseconds(100);
constexpr Duration kAgreesAgain = milliseconds(50);

}  // namespace

void ClockSight::on_answer(Instant asked, Instant now, Duration there, Duration here) {
  const Duration half = milliseconds((now - asked).ms / 2);
  if (ahead_ && half > ahead_->give_or_take && now - at_ < kSightLasts) return;
  ahead_ = Ahead{there - here + half, half};
  at_ = now;
}

bool is_hasty(const std::optional<ClockSight::Ahead>& primary, bool was_hasty) {
  const Duration most = was_hasty ? kAgreesAgain : kAheadMost;
  return primary && Duration{} - primary->by - primary->give_or_take > most;
}

}  // namespace azimuth
