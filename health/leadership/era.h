// An era is a range of epochs. An operator begins a new one by giving up lost voters
// (lost_voters.md), and no node counts its way from one era into the next.
//
// The number alone says the era, so positions, tokens, links and gossip need no field for it.
// 1,457,230,000,000,002 is epoch 2 of the era number 145,723. Pure.
#pragma once

#include <algorithm>
#include <cstdint>

namespace azimuth {

inline constexpr std::uint64_t kEraEpochs = 10'000'000'000;     // room for nearly 10,000 splits
inline constexpr std::uint64_t kEraReserve = kEraEpochs / 100;  // at its end; no split begins there
inline constexpr std::uint64_t kSecondEra = 100'000'000'000'000;
// Epochs below this are exact as doubles, so in JSON and in metrics.
inline constexpr std::uint64_t kExactEpochs = std::uint64_t{1} << 53U;

// The epoch at which the era of `epoch` begins; 0 before the first loss.
constexpr std::uint64_t era_of(std::uint64_t epoch) noexcept {
  return epoch < kSecondEra ? 0 : epoch - epoch % kEraEpochs;
}

// The last epoch of the era of `epoch`. Nobody leads it: a sidecar names it to ask for a later era.
constexpr std::uint64_t era_end(std::uint64_t epoch) noexcept {
  return std::max(era_of(epoch) + kEraEpochs, kSecondEra) - 1;
}

// An era after that of `epoch`, chosen by `draw` among the next quarter of the exact ones: among
// 222,000 at the first loss. Draws that differ by less than 1,000 never get the same.
constexpr std::uint64_t next_era(std::uint64_t epoch, std::uint64_t draw) noexcept {
  const std::uint64_t first = era_end(epoch) + 1;
  const std::uint64_t left = (kExactEpochs - std::min(first, kExactEpochs)) / kEraEpochs;
  return first + draw % std::max<std::uint64_t>(left / 4, 1000) * kEraEpochs;
}

}  // namespace azimuth
