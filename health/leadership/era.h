// An era is a range of epochs. An operator begins a new one by giving up lost voters
// (lost_voters.md), and no node counts its way from one era into the next.
//
// The number alone says the era, so positions, tokens, links and gossip need no field for it.
// 1,457,230,000,000,002 is epoch 2 of the era number 145,723. Pure.
#pragma once

#include <algorithm>
#include <cstdint>

namespace azimuth {

inline constexpr std::uint64_t kEraEpochs = 10'000'000'000;  // room for nearly 10,000 splits
// No split may begin within this many epochs of an era's end.
inline constexpr std::uint64_t kEraReserve = kEraEpochs / 100;
inline constexpr std::uint64_t kSecondEra = 100'000'000'000'000;
// Epochs below this limit are exact as doubles, which JSON and metrics use.
inline constexpr std::uint64_t kExactEpochs = std::uint64_t{1} << 53U;

// Returns the first epoch of the era that contains `epoch`. The first era begins at 0.
constexpr std::uint64_t era_of(std::uint64_t epoch) noexcept {
  return epoch < kSecondEra ? 0 : epoch - epoch % kEraEpochs;
}

// Returns the last epoch of the era that contains `epoch`. That epoch never has a leader. A client
// node reports it to ask for a later era.
constexpr std::uint64_t era_end(std::uint64_t epoch) noexcept {
  return std::max(era_of(epoch) + kEraEpochs, kSecondEra) - 1;
}

// Returns the first epoch of an era later than that of `epoch`. `draw` selects it from the next
// quarter of the eras left below kExactEpochs, which is 222,000 eras the first time. Two draws that
// differ by 1 to 999 never select the same era.
constexpr std::uint64_t next_era(std::uint64_t epoch, std::uint64_t draw) noexcept {
  const std::uint64_t first = era_end(epoch) + 1;
  const std::uint64_t left = (kExactEpochs - std::min(first, kExactEpochs)) / kEraEpochs;
  return first + draw % std::max<std::uint64_t>(left / 4, 1000) * kEraEpochs;
}

}  // namespace azimuth
