#include "session/merged_tail.h"

#include <algorithm>
#include <array>
#include <cstdint>

#include "conf/fnv.h"

namespace azimuth {
namespace {

std::array<std::uint64_t, 3> filter_bits(std::string_view key) noexcept {
  constexpr std::uint64_t kBits = 8 * KeyFilter::kBytes;
  const std::uint64_t hash = fnv1a(key);
  return {hash % kBits, hash / kBits % kBits, hash / kBits / kBits % kBits};
}

}  // namespace

void KeyFilter::add(std::string_view key) {
  bits.resize(kBytes);
  for (const std::uint64_t bit : filter_bits(key)) {
    bits[bit / 8] = static_cast<char>(bits[bit / 8] | 1 << bit % 8);
  }
}

bool KeyFilter::may_have(std::string_view key) const noexcept {
  if (bits.size() != kBytes) return !bits.empty();
  const auto wanted = filter_bits(key);
  return std::all_of(wanted.begin(), wanted.end(),
                     [&](std::uint64_t bit) { return (bits[bit / 8] & 1 << bit % 8) != 0; });
}

const MergedTail* recover(Position& floor, const MergedTails& tails,
                          const std::vector<EpochStart>& starts) noexcept {
  if (floor == Position{}) return nullptr;
  for (const MergedTail& tail : tails) {
    Position there = floor, here = tail.at;
    if (carry(there, tail.history) != FloorFate::kKept) continue;
    if (carry(here, starts) != FloorFate::kKept) continue;
    floor = here;
    return &tail;
  }
  return nullptr;
}

}  // namespace azimuth
