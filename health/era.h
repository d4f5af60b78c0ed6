// An era is a range of epochs. An operator begins a new one by giving up lost voters
// (health/lost_voters.md), and no node counts its way from one era into the next.
//
// The number alone says the era, so positions, tokens, links and gossip need no field for it.
// 145,700,000,000,002 is epoch 2 after the first loss, declared at the node with the number 457.
// The epochs after 89 losses are still exact as doubles, in JSON and in metrics. Pure.
#pragma once

#include <cstdint>

namespace azimuth {

inline constexpr std::uint64_t kEraEpochs = 100'000'000'000;  // room for 100,000 splits
inline constexpr std::uint64_t kEraSides = 1000;
inline constexpr std::uint64_t kEraRound = kEraEpochs * kEraSides;

// The epoch at which the era of `epoch` begins; 0 before the first loss.
constexpr std::uint64_t era_of(std::uint64_t epoch) noexcept {
  return epoch < kEraRound ? 0 : epoch - epoch % kEraEpochs;
}

// An era after that of `epoch`, which no other `side` (below kEraSides) can get.
constexpr std::uint64_t next_era(std::uint64_t epoch, std::uint64_t side) noexcept {
  return (epoch / kEraRound + 1) * kEraRound + side * kEraEpochs;
}

}  // namespace azimuth
