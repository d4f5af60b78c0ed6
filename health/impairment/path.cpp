#include "health/impairment/path.h"

#include <algorithm>
#include <utility>

namespace azimuth::impairment {
namespace {

constexpr Duration kLateBy = milliseconds(50);
// The longest delay that is put down to the queue of a full link. A path is far too slow once all
// its answers have been later than that for kFarTooSlowAfter.
constexpr Duration kLinkQueueMost = milliseconds(250);
constexpr Duration kFarTooSlowAfter = seconds(3);
constexpr Duration kStoppedAfter = seconds(2);
constexpr Duration kDay = seconds(86'400);
// The time after which an unanswered large (packet-sized) probe is repeated. A path with recent bad
// probes is probed every 100 ms, so every fourth probe is then large. If a path drops only large
// packets, a quarter of its probes are thus bad, which is enough for judge() (verdict.h) to find
// the impairment.
constexpr Duration kLargeAgain = milliseconds(400);

}  // namespace

void Path::on_sent(Instant now, std::uint16_t number, bool large) {
  while (!sent_.empty() && now - sent_.front().at >= kTallyWindow) sent_.pop_front();
  sent_.push_back({now, number, large});
  if (large) large_sent_ = now;
  owes_large_ |= large;
}

void Path::on_answer(Instant now, std::uint16_t number, Usual told) {
  const Instant heard = std::exchange(heard_, now);
  if (heard == Instant{}) {
    shortest_today_ = milliseconds(told.round_trip_ms);
    carries_large_ = told.carries_large;
  }
  const auto silence = std::ranges::upper_bound(sent_, answered_, {}, &Sent::at);
  if (silence != sent_.end() && now > later_of(silence->at, heard) + kStoppedAfter)
    excuse_silence();
  const auto probe = std::ranges::find(sent_, number, &Sent::number);
  if (probe == sent_.end() || probe->answer != Sent::Answer::kNone) return;
  const Instant asked = probe->at;
  note_round_trip(now, now - asked);
  probe->answer = is_late(now - asked) ? Sent::Answer::kLate : Sent::Answer::kInTime;
  const bool far_too_late = now - asked > milliseconds(usual().round_trip_ms) + kLinkQueueMost;
  far_too_late_since_ = far_too_late ? earlier_of(far_too_late_since_, now) : kNever;
  carries_large_ |= probe->large;
  owes_large_ &= !probe->large;
  answered_ = later_of(answered_, asked);
}

void Path::excuse_silence() {
  std::erase_if(sent_, [&](const Sent& probe) { return probe.at > answered_; });
}

void Path::note_round_trip(Instant now, Duration taken) {
  if (now >= day_ends_) {
    shortest_yesterday_ = std::exchange(shortest_today_, kUnmeasured);
    day_ends_ = now + kDay;
  }
  shortest_today_ = std::min(shortest_today_, taken);
}

Usual Path::usual() const {
  const Duration shortest = std::min(shortest_today_, shortest_yesterday_);
  return {static_cast<std::uint16_t>(shortest.ms), carries_large_};
}

bool Path::is_late(Duration taken) const {
  return taken >= milliseconds(usual().round_trip_ms) + kLateBy;
}

Tally Path::count(Instant now, Instant lost_before) const {
  Tally tally;
  std::int64_t last_bad_second = -1;
  for (const Sent& probe : sent_) {
    const Duration age = now - probe.at;
    if (age >= kTallyWindow || (probe.large && !carries_large_)) continue;
    const bool unanswered = probe.answer == Sent::Answer::kNone;
    if (unanswered && (!is_late(age) || probe.at >= lost_before)) continue;
    ++tally.probes;
    if (probe.answer == Sent::Answer::kInTime) continue;
    ++(!unanswered ? tally.late : probe.large ? tally.large_lost : tally.lost);
    if (std::exchange(last_bad_second, age.ms / 1000) != age.ms / 1000) ++tally.bad_seconds;
  }
  return tally;
}

// An unanswered probe counts as lost only once a later probe has been answered. Until then, the
// other process may simply have stopped, which is not an impairment.
Tally Path::tally(Instant now) const { return count(now, answered_); }

bool Path::is_doubtful(Instant now) const {
  const Tally all = count(now, kNever);
  return all.bad() != 0 && 20 * all.bad() >= all.probes;
}

bool Path::is_far_too_slow() const { return heard_ >= far_too_late_since_ + kFarTooSlowAfter; }

bool Path::needs_large(Instant now) const {
  return large_sent_ == kNever ||
         (carries_large_ && owes_large_ && now >= large_sent_ + kLargeAgain);
}

}  // namespace azimuth::impairment
