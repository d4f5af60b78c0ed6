// What azimuth adds to a replication stream, so that it tells when its commands were written, and
// which of them were merged.
//
// A stream has no times of its own, so during a split each primary adds marks to it: "the bytes up
// to these offsets came at these times". Marks reach the replicas like any write, and so survive a
// failover or a restart. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "health/base/numbers.h"
#include "health/merge/command.h"

namespace azimuth::merge {

// Orders the writes of different sides: the higher stamp is the later write. In ascending order: 0
// for never, a loser's epoch for its writes without a time, kBeforeMarks, times, kLatest.
using Stamp = std::uint64_t;
// The winner's writes from before it noticed the split, when no other side was writable.
inline constexpr Stamp kBeforeMarks = Stamp{1} << 62;
inline constexpr Stamp kLatest = UINT64_MAX;
constexpr Stamp stamp_at(std::uint64_t unix_ms) { return kBeforeMarks + unix_ms; }
constexpr bool is_timed(Stamp stamp) { return stamp > kBeforeMarks; }

// A mark is a transaction in database 0 that sets and deletes this key.
inline constexpr std::string_view kClockKey = "azimuth:merge:clock";
bool is_mark(const Words& words);
// Whether a command is part of a mark or a checkpoint, or only frames other commands.
bool is_bookkeeping(const Words& words);

// Makes the marks of one primary.
class MarkWriter {
 public:
  // The first mark covers what is written behind `offset`.
  explicit MarkWriter(std::uint64_t offset) : from_(offset) {}

  // The stream has reached `offset`, and ends with `bytes`. If no marks are taken, old samples are
  // dropped.
  void on_written(std::uint64_t offset, std::string_view bytes, std::uint64_t unix_ms);
  // Whether the stream has grown by more than marks and checkpoints, or there has been no mark yet.
  // A checkpoint follows each mark, so the two would otherwise never end.
  bool has_news() const { return has_news_; }
  // The next mark, as requests in RESP.
  std::string take(std::uint64_t unix_ms);

 private:
  struct Sample {
    std::uint64_t offset, unix_ms;
  };
  std::uint64_t end() const { return samples_.empty() ? from_ : samples_.back().offset; }

  std::uint64_t from_;
  bool has_news_ = true;
  std::vector<Sample> samples_;
};

// Reads them. A mark follows its writes, so a stream must be read to its end before it is asked.
class Timeline {
 public:
  // Takes the next command of the stream, and ignores it unless it is a mark.
  void add(const Words& words);
  bool empty() const { return spans_.empty(); }
  // The offset up to which the last mark tells the times; 0 if there is none.
  std::uint64_t end() const { return empty() ? 0 : spans_.back().behind; }
  // For the command that ends at `offset`. If no mark covers it, it gets the last time before it,
  // or else `earliest`. Stamps never fall, even if a clock was set back.
  Stamp at(std::uint64_t offset, Stamp earliest) const;

 private:
  struct Span {
    std::uint64_t behind;  // it lasts from this offset to the next span
    Stamp stamp;
  };
  std::deque<Span> spans_;
};

// Numbers the units of one tail from 1, in the order in which they are merged. 0: a single write.
using UnitId = std::uint32_t;

// The marker: a key that each transaction of a merge sets ahead of its writes, and finally deletes.
// So a replication stream shows which writes were merged, though no key remains.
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
