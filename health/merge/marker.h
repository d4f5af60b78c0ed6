// The marker: a key that each transaction of a merge sets ahead of its writes, and finally deletes.
// So a replication stream shows which writes were merged, though no key remains. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "health/base/numbers.h"
#include "health/merge/timeline.h"

namespace azimuth::merge {

// Numbers the units of one tail from 1, in the order in which they are merged. 0: a single write.
using UnitId = std::uint32_t;

inline constexpr std::string_view kMarkerPrefix = "azimuth:merge:";
inline std::string marker_key(const std::string& merge_id) {
  return std::string(kMarkerPrefix) + merge_id;
}

// The marker's value in front of a unit. `filed_as`: the reason, if it was filed.
inline std::string unit_heading(UnitId unit, std::string_view filed_as) {
  return "unit " + std::to_string(unit) + " " + std::string(filed_as);
}

// What the marker's values have said so far of the writes that follow.
struct MarkerState {
  Stamp stamp = 1;  // a value that is a number
  UnitId unit = 0;

  // Returns `filed_as` if `value` is a unit's heading. Other values say nothing, since the key also
  // serves to hold a HyperLogLog.
  std::optional<std::string_view> read(std::string_view value) {
    if (read_number(value, stamp)) stamp = std::max<Stamp>(stamp, 1);
    if (!value.starts_with("unit ")) return std::nullopt;
    value.remove_prefix(value.find(' ') + 1);
    unit = static_cast<UnitId>(leading_number(value));
    return value.substr(value.find(' ') + 1);
  }
};

}  // namespace azimuth::merge
