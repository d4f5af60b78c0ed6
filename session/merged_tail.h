// What a merge means for the sessions of the side that lost: their floors were lost with that
// side's history, and come back at the position where its writes were merged. Pure.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "conf/position.h"
#include "session/floor.h"

namespace azimuth {

// A set of key names that fits into a datagram (a Bloom filter). It never misses a name. With 500
// names it also matches one other name in 200, and with 5,000 most of them.
struct KeyFilter {
  static constexpr std::size_t kBytes = 960;
  std::string bits;  // empty, or kBytes

  void add(std::string_view key);
  bool may_have(std::string_view key) const noexcept;
  friend bool operator==(const KeyFilter&, const KeyFilter&) = default;
};

// Each write of the loser's history is in the winner's by `at`, or a later write stands there.
struct MergedTail {
  std::vector<EpochStart> history;  // the loser's last epochs; empty: there is no such tail
  Position at;
  KeyFilter superseded = {};

  friend bool operator==(const MergedTail&, const MergedTail&) = default;
};
using MergedTails = std::vector<MergedTail>;

// For a floor that the history `starts` has lost: moves it to where it was merged, and returns that
// tail. Returns null, and changes nothing, if it was not merged into this history.
const MergedTail* recover(Position& floor, const MergedTails& tails,
                          const std::vector<EpochStart>& starts) noexcept;

}  // namespace azimuth
