// Numbers the split epochs, in which a minority side of a network partition takes writes
// (`cluster.partition = "merge"`).
//
// A split epoch is recognized by its number, so positions, tokens, links and gossip need no extra
// field. For example, 100,457,000 is round 100 of side 457. A majority would continue with the
// ordinary epoch 100,457,001. Pure.
#pragma once

#include <algorithm>
#include <cstdint>

namespace azimuth {

// The lowest split epoch. It is so high that ordinary elections do not reach it by accident: a
// cluster would need one election a second for three years.
inline constexpr std::uint64_t kFirstSplitEpoch = 100'000'000;
inline constexpr std::uint64_t kSplitEpochStep = 1000;
inline constexpr std::uint64_t kSplitSides = 1000;

constexpr bool is_split_epoch(std::uint64_t epoch) noexcept {
  return epoch >= kFirstSplitEpoch && epoch % kSplitEpochStep == 0;
}

// Returns a split epoch above `highest` that is unique to `side`. Requires side < kSplitSides.
constexpr std::uint64_t next_split_epoch(std::uint64_t highest, std::uint64_t side) noexcept {
  constexpr std::uint64_t kRound = kSplitSides * kSplitEpochStep;
  return std::max(kFirstSplitEpoch, (highest / kRound + 1) * kRound) + side * kSplitEpochStep;
}

}  // namespace azimuth
