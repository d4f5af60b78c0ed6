#include "health/replication/lease_lack.h"

#include <algorithm>
#include <vector>

#include "health/replication/read_leases.h"

namespace azimuth {
namespace {

constexpr Duration kLackWindow = seconds(15);
// Answers come at the pace of the renewals. After a longer silence, either no read wants a lease,
// or the leader is stalled.
constexpr Duration kLackAnswerCounts = milliseconds(100);
// With a longer round trip, a lease ends before the next one arrives.
constexpr Duration kLeaseRoundTripMax = kReadLeaseLasts - kReadLeaseRenewal;

}  // namespace

Finding lease_lack_finding(const std::string& node, const LeaseLack& lack) {
  const std::string trip =
      "its round trip to the primary takes " + std::to_string(lack.round_trip_ms) + " ms, ";
  const std::string late = "over " + std::to_string(kReportLateAfter.ms) + " ms";
  std::string why = "its Redis keeps getting writes " + late + " later than the other replicas";
  std::string step = "look for slow commands, a busy CPU or a full network link at " + node;
  if (lack.cause == LeaseLack::Cause::kTooFar) {
    why = trip + "and a lease covers " + std::to_string(kLeaseRoundTripMax.ms) + " ms";
  } else if (lack.cause == LeaseLack::Cause::kFarther) {
    why = trip + "so it gets writes " + late + " later than the other replicas";
  }
  if (lack.cause != LeaseLack::Cause::kTrails)
    step = "bring " + node + " and the primary closer together";
  return warning_of(kLeaseLackFinding, node,
                    "the primary answers many of " + node +
                        "'s reads on quorum connections, since " + node +
                        " has lacked a read lease for much of the last " +
                        std::to_string(kLackWindow.ms / 1000) + " s: " + why,
                    step +
                        "; if its readers may miss the last writes, let them send "
                        "`AZIMUTH CONSISTENCY bounded-staleness`, which needs no lease");
}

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
    if (each.start + kLackWindow <= now) continue;
    lacking = lacking + each.lacking;
    if (each.quickest_answer.ms != 0) trips.push_back(each.quickest_answer);
  }
  if (trips.empty() || lacking.ms * (is_reported_ ? 3 : 2) <= kLackWindow.ms) return {};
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
  while (!seconds_.empty() && seconds_.front().start + kLackWindow <= now) seconds_.pop_front();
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
