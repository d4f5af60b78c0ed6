// Measures how long an election waits, with the product's AbsenceTimer.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <utility>

#include "health/leadership/choice.h"

namespace azimuth::test {

enum class Wait : std::uint8_t { kNone, kHalfAMinute, kForOperator, kOtherLength };

// Repeats a ballot until it has a winner, or a year has passed. `decide` takes the Stake that is
// accepted by then, and returns a Choice. Returns the last Choice.
std::pair<Choice, Wait> hold_ballots(const auto& decide) {
  constexpr std::array<std::pair<Duration, Wait>, 3> kLater{
      {{{29'999}, Wait::kOtherLength},
       {seconds(30), Wait::kHalfAMinute},
       {seconds(31'536'000), Wait::kOtherLength}}};
  AbsenceTimer timer(std::nullopt);
  Stake accepted = timer.accepted({});
  Choice choice = decide(accepted);
  if (!choice.winner.empty()) return {choice, Wait::kNone};
  timer.on_failed_ballot({}, choice.stake, !choice.without_absent.empty());
  for (const auto& [after, wait] : kLater) {
    const Stake by_then = timer.accepted(Instant{} + after);
    if (std::exchange(accepted, by_then) != by_then) choice = decide(accepted);
    if (!choice.winner.empty()) return {choice, wait};
  }
  return {choice, Wait::kForOperator};
}

}  // namespace azimuth::test
