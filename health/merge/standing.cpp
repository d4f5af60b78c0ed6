#include "health/merge/standing.h"

#include <algorithm>
#include <span>

#include "health/merge/rules.h"

namespace azimuth::merge {
namespace {

constexpr std::size_t kRangesToldMax = 8;
constexpr const char* kRangesTitle = "merged";

}  // namespace

LossStanding standing_of(const Loss& loss) {
  if (loss.reason == reason::kSuperseded)
    return loss.unreplaced ? LossStanding::kMissing : LossStanding::kReplaced;
  if (loss.reason == reason::kRenumbered || loss.reason == reason::kFinished)
    return LossStanding::kHarmless;
  // The stream commands that a merge does not carry, such as XTRIM, add no data.
  const bool is_upkeep = loss.reason == reason::kNotCarried && loss.write.kind == Kind::kStream;
  return is_upkeep ? LossStanding::kHarmless : LossStanding::kMissing;
}

bool Inheritance::is_merged(const std::string& merge_id, std::uint64_t offset) const {
  const auto source = inherited.find(merge_id);
  if (source == inherited.end() || !source->second.holds(offset)) return false;
  return std::ranges::any_of(merged, [&](const StreamRange& range) {
    return range.replid == source->second.replid && range.holds(offset);
  });
}

bool Inheritance::is_news(const StreamRange& range) const {
  const auto is_source = [&](const auto& each) { return each.second.replid == range.replid; };
  return std::ranges::any_of(inherited, is_source) && std::ranges::count(merged, range) == 0;
}

std::string to_text(const MergedRanges& message) {
  RecordWriter write;
  write(std::string(kRangesTitle), message.asks);
  const std::span<const StreamRange> all(message.ranges);
  for (const StreamRange& range : all.last(std::min(all.size(), kRangesToldMax)))
    write(range.replid, range.begin, range.end);
  return encode(write.record);
}

std::optional<MergedRanges> merged_ranges_from(std::string_view text) {
  Words record;
  if (parse_command(text, record) != text.size()) return std::nullopt;
  RecordReader read(record);
  MergedRanges message;
  std::string title;
  read(title, message.asks);
  while (!read.at_end()) {
    StreamRange& range = message.ranges.emplace_back();
    read(range.replid, range.begin, range.end);
  }
  return read.ok() && title == kRangesTitle ? std::optional(message) : std::nullopt;
}

}  // namespace azimuth::merge
