#include "health/history/reported_offsets.h"

#include <algorithm>
#include <utility>

namespace azimuth::history {
namespace {

constexpr std::size_t kRisesKept = 256;  // 50 s of writes with the default lease
// A longer gap between two rounds may be a freeze. If it was only idle time, a date comes out too
// early by that much. As much time is allowed afterwards, for reading the datagrams that gathered.
constexpr Duration kRoundGapMax = milliseconds(300);

}  // namespace

void ReportedOffsets::on_round(Instant now) {
  const Instant before = std::exchange(round_, now);
  if (now - before <= kRoundGapMax) return;
  frozen_ = before;
  thawed_ = now;
}

void ReportedOffsets::on_renewal(const Renewal& renewal) {
  const bool has_same_clock = renewal.epoch == last_.epoch && renewal.boot == last_.boot;
  if (has_same_clock && renewal.asked_ms <= last_.asked_ms) return;
  if (renewal.epoch != last_.epoch) rises_.clear();
  // A node that was frozen reads old renewals as new. The primary's clock shows that, if a tenth is
  // allowed for its drift. That takes an earlier renewal whose time is known.
  Instant at = renewal.arrived;
  if (has_same_clock && is_dated_) {
    const auto apart = static_cast<std::int64_t>(
        std::min<std::uint64_t>(renewal.asked_ms - last_.asked_ms, INT32_MAX));
    at = earlier_of(at, last_.arrived + Duration{apart + apart / 10 + 1});
  } else {
    is_dated_ = at > thawed_ + kRoundGapMax;
    if (!is_dated_) at = earlier_of(at, frozen_);
  }
  last_ = renewal;
  last_.arrived = at;
  // An offset that stands still proves nothing, since the primary's polls of Redis may hang.
  if (renewal.offset <= (rises_.empty() ? 0 : rises_.back().offset)) return;
  rises_.push_back({at, renewal.offset});
  if (rises_.size() > kRisesKept) rises_.pop_front();
}

std::optional<Instant> ReportedOffsets::last_within(std::uint64_t epoch,
                                                    std::uint64_t offset) const {
  const auto beyond = std::ranges::upper_bound(rises_, offset, {}, &OffsetTrail::Sample::offset);
  if (epoch != last_.epoch || beyond == rises_.begin()) return std::nullopt;
  return std::prev(beyond)->at;
}

}  // namespace azimuth::history
