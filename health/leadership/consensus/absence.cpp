#include "health/leadership/consensus/absence.h"

#include <algorithm>
#include <format>

namespace azimuth {

void AbsenceTimer::on_failed_ballot(Instant now, Stake stake, bool may_force) {
  const bool runs = force_after_ ? may_force : stake != Stake::kNothing;
  since_ = runs ? earlier_of(since_, now) : kNever;
  stake_ = stake;
}

void AbsenceTimer::on_return(std::string_view voter, bool is_needed) {
  if (returned_.emplace(voter).second || is_needed || force_after_) since_ = kNever;
}

Instant AbsenceTimer::ends_at(Stake stake) const {
  if (since_ == kNever) return kNever;
  if (force_after_) return force_after_->ms > 0 ? since_ + *force_after_ : kNever;
  return stake == Stake::kUnsaved ? since_ + kAwaitAbsent : kNever;
}

Stake AbsenceTimer::accepted(Instant now) const {
  return !force_after_ && now >= ends_at(Stake::kUnsaved) ? Stake::kUnsaved : Stake::kNothing;
}

std::string AbsenceTimer::outlook(Instant now) const {
  if (stake_ == Stake::kNothing) return {};
  const char* const cost = stake_ == Stake::kQuorumWrite ? "quorum writes"
                           : stake_ == Stake::kMuchData  ? "far more than a failover does"
                                                         : "only async writes";
  const Instant end = ends_at(stake_);
  if (end == kNever) return std::format("; the wait has no limit, and going on may lose {}", cost);
  // Each new text is published to all workers, so it changes only every few seconds.
  constexpr std::int64_t kStepS = 5;
  const std::int64_t steps = std::max<std::int64_t>((end - now).ms - 1, 0) / (kStepS * 1000) + 1;
  return std::format("; the wait ends in about {} s, and going on may lose {}", steps * kStepS,
                     cost);
}

}  // namespace azimuth
