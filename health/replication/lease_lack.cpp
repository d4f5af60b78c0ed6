#include "health/replication/lease_lack.h"

#include <algorithm>
#include <vector>

namespace azimuth {
namespace {

// Answers come at the pace of the renewals. After a longer silence, either no read wants a lease,
// or the leader is stalled.
constexpr Duration kLackAnswerCounts = milliseconds(100);

}  // namespace

void LeaseLackWatch::on_lease(Instant now, std::uint64_t epoch, Instant until) {
  if (epoch != epoch_) *this = {};
  epoch_ = epoch;
  count_until(now);
  held_until_ = until;
}

void LeaseLackWatch::on_answer(Instant now, Instant asked) {
  if (asked > now) return;
  count_until(now);
  heard_until_ = now + kLackAnswerCounts;
  const Duration took = std::max(now - asked, milliseconds(1));
  Duration& quickest = second_at(now).quickest_answer;
  if (quickest.ms == 0 || took < quickest) quickest = took;
}

LeaseLack LeaseLackWatch::lack(Instant now) const {
  Duration lacking;
  std::vector<Duration> trips;
  for (const Second& each : seconds_) {
    if (each.start + kLeaseLackWindow <= now) continue;
    lacking = lacking + each.lacking;
    if (each.quickest_answer.ms != 0) trips.push_back(each.quickest_answer);
  }
  if (trips.empty() || lacking.ms * (is_reported_ ? 3 : 2) <= kLeaseLackWindow.ms) return {};
  std::ranges::sort(trips);
  const Duration trip = trips[trips.size() / 2];
  using Cause = LeaseLack::Cause;
  const Cause if_in_reach = trip >= kReportLateAfter ? Cause::kFarther : Cause::kTrails;
  return {trip > kLeaseRoundTripMax ? Cause::kTooFar : if_in_reach,
          static_cast<std::uint64_t>(trip.ms)};
}

LeaseLackWatch::Second& LeaseLackWatch::second_at(Instant now) {
  if (!seconds_.empty() && now < seconds_.back().start + seconds(1)) return seconds_.back();
  is_reported_ = static_cast<bool>(lack(now));
  while (!seconds_.empty() && seconds_.front().start + kLeaseLackWindow <= now)
    seconds_.pop_front();
  return seconds_.emplace_back(Second{now});
}

void LeaseLackWatch::count_until(Instant now) {
  const Instant from = later_of(counted_until_, held_until_), to = earlier_of(now, heard_until_);
  counted_until_ = now;
  if (from >= to) return;
  Second& second = second_at(to);
  second.lacking = second.lacking + (to - from);
}

}  // namespace azimuth
