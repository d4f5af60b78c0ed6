// The epochs in which a side without a majority takes writes (`cluster.partition = "merge"`).
//
// The number alone says that an epoch is a split's, so positions, tokens, links and gossip need no
// field for it. 100,457,000 is round 100 of side 457, and a majority goes on with 100,457,001. Pure.
#pragma once

#include <algorithm>
#include <cstdint>

namespace azimuth {

// A group that never splits would have to hold a ballot a second for three years to get here.
inline constexpr std::uint64_t kFirstSplitEpoch = 100'000'000;
inline constexpr std::uint64_t kSplitEpochStep = 1000;
inline constexpr std::uint64_t kSplitSides = 1000;

constexpr bool is_split_epoch(std::uint64_t epoch) noexcept {
  return epoch >= kFirstSplitEpoch && epoch % kSplitEpochStep == 0;
}

// An epoch above `highest` that no other `side` (below kSplitSides) can get.
constexpr std::uint64_t next_split_epoch(std::uint64_t highest, std::uint64_t side) noexcept {
  constexpr std::uint64_t kRound = kSplitSides * kSplitEpochStep;
  return std::max(kFirstSplitEpoch, (highest / kRound + 1) * kRound) + side * kSplitEpochStep;
}

}  // namespace azimuth
