#include "router/shard_map.h"

#include <algorithm>

#include "router/slots.h"

namespace azimuth {

std::optional<std::size_t> ShardMap::shard_of(std::uint16_t slot) const {
  for (std::size_t i = 0; i < shards.size(); ++i) {
    for (const SlotRange range : shards[i].slots) {
      if (range.first <= slot && slot <= range.last) return i;
    }
  }
  return std::nullopt;
}

std::vector<SlotRange> ShardMap::unassigned() const {
  std::vector<SlotRange> taken = {{kSlotCount, kSlotCount}}, gaps;
  for (const Shard& shard : shards)
    taken.insert(taken.end(), shard.slots.begin(), shard.slots.end());
  std::sort(taken.begin(), taken.end(), [](auto a, auto b) { return a.first < b.first; });
  std::uint16_t next = 0;
  for (const SlotRange range : taken) {
    if (next < range.first) gaps.push_back({next, static_cast<std::uint16_t>(range.first - 1)});
    next = static_cast<std::uint16_t>(range.last + 1);
  }
  return gaps;
}

std::size_t count_slots(const std::vector<SlotRange>& ranges) {
  std::size_t count = 0;
  for (const SlotRange range : ranges) count += std::size_t{range.last} - range.first + 1;
  return count;
}

std::string slots_text(const std::vector<SlotRange>& ranges) {
  constexpr std::size_t kRangesShownMax = 3;
  std::string text;
  for (std::size_t i = 0; i < std::min(ranges.size(), kRangesShownMax); ++i) {
    text += (i == 0 ? "" : ", ") + std::to_string(ranges[i].first);
    if (ranges[i].last != ranges[i].first) text += "-" + std::to_string(ranges[i].last);
  }
  if (ranges.size() > kRangesShownMax) {
    text += ", ... (" + std::to_string(count_slots(ranges)) + " in all)";
  }
  return ranges.empty() ? "none" : text;
}

}  // namespace azimuth
