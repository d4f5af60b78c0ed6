// An era is a large range of epochs. A new era begins when an operator declares voters lost for
// good (lost_voters.md). Ordinary elections never raise the epoch into the next era.
//
// The era can be computed from the epoch number, so positions, tokens, links and gossip need no
// extra field for it. For example, 1,457,230,000,000,002 is epoch 2 of era number 145,723. Pure.
#pragma once

#include <algorithm>
#include <cstdint>

namespace azimuth {

// The number of epochs in an era. Each network split skips many epochs (conf/split_epoch.h), and
// this leaves room for nearly 10,000 splits.
inline constexpr std::uint64_t kEraEpochs = 10'000'000'000;
// During a network split, no node starts to lead without a majority if fewer than this many epochs
// of the era are left.
inline constexpr std::uint64_t kEraReserve = kEraEpochs / 100;
inline constexpr std::uint64_t kSecondEra = 100'000'000'000'000;
// Epochs below this limit are exact as doubles, which JSON and metrics use.
inline constexpr std::uint64_t kExactEpochs = std::uint64_t{1} << 53U;

// Returns the first epoch of the era that contains `epoch`. The first era begins at 0.
constexpr std::uint64_t era_of(std::uint64_t epoch) noexcept {
  return epoch < kSecondEra ? 0 : epoch - epoch % kEraEpochs;
}

// Returns the last epoch of the era that contains `epoch`. No leader ever has that last epoch, so
// it is free to serve as a signal. A client node (one with neither a Redis nor a vote) reports that
// epoch to ask the cluster to move to a later era.
constexpr std::uint64_t era_end(std::uint64_t epoch) noexcept {
  return std::max(era_of(epoch) + kEraEpochs, kSecondEra) - 1;
}

// Returns the first epoch of an era later than that of `epoch`. The pseudo-random number `draw`
// picks the era. The choice is limited to the first quarter of the eras that remain below
// kExactEpochs, which is 222,000 eras the first time. Two values of `draw` that differ by 1 to 999
// never pick the same era.
constexpr std::uint64_t next_era(std::uint64_t epoch, std::uint64_t draw) noexcept {
  const std::uint64_t first = era_end(epoch) + 1;
  const std::uint64_t left = (kExactEpochs - std::min(first, kExactEpochs)) / kEraEpochs;
  return first + draw % std::max<std::uint64_t>(left / 4, 1000) * kEraEpochs;
}

}  // namespace azimuth
