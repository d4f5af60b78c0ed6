// Assigns numbers to split epochs. An epoch is the term of one primary. In a split epoch, the
// primary takes writes on a minority side of a network partition (`cluster.partition = "merge"`).
//
// A split epoch is recognized by its number, so messages that carry an epoch need no extra field.
// The number is a multiple of 1000. For example, in 100,457,000 the 100 is a counter, and the 457
// identifies the side of the partition. The next election by a majority would use the ordinary
// epoch 100,457,001. Pure.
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

// Returns a split epoch above `highest` that is unique to `side`, the number of one side of the
// network partition. Requires side < kSplitSides.
constexpr std::uint64_t next_split_epoch(std::uint64_t highest, std::uint64_t side) noexcept {
  constexpr std::uint64_t kRound = kSplitSides * kSplitEpochStep;
  return std::max(kFirstSplitEpoch, (highest / kRound + 1) * kRound) + side * kSplitEpochStep;
}

}  // namespace azimuth
