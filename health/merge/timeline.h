// The writes that azimuth adds to a replication stream to show when commands were written, and
// which of them came from a merge. A replication stream has no timestamps. So during a network
// split each primary adds clock records, which say "the bytes up to these offsets were written at
// these times". Clock records replicate like any write, and so survive a failover or a restart.
// Pure.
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

// A timestamp that orders the writes of different sides of a network split; higher means later. The
// values are, in ascending order:
// - 0 for something that was never written;
// - the former primary's epoch, for its writes of unknown time;
// - kBeforeClockRecords;
// - real times from timestamp_at();
// - kLatest.
using Timestamp = std::uint64_t;
// The timestamp of the writes that the surviving primary took before it noticed the network split.
// No other primary was writable at that time.
inline constexpr Timestamp kBeforeClockRecords = Timestamp{1} << 62;
inline constexpr Timestamp kLatest = UINT64_MAX;
constexpr Timestamp timestamp_at(std::uint64_t unix_ms) { return kBeforeClockRecords + unix_ms; }
constexpr bool is_timed(Timestamp timestamp) { return timestamp > kBeforeClockRecords; }

// A clock record is a transaction in database 0 that sets and deletes this key. Azimuth's log
// messages call these records "time marks".
inline constexpr std::string_view kClockKey = "azimuth:merge:clock";
bool is_clock_record(const Words& words);
// Whether a command is SELECT, MULTI or EXEC, or part of a clock record or a checkpoint.
bool is_bookkeeping(const Words& words);

// Produces the clock records of one primary.
class ClockRecordWriter {
 public:
  // The first clock record covers the writes after `offset`.
  explicit ClockRecordWriter(std::uint64_t offset) : from_(offset) {}

  // Call when the stream has reached `offset`; `bytes` are its latest bytes. If take() is not
  // called for long, old samples are dropped.
  void on_written(std::uint64_t offset, std::string_view bytes, std::uint64_t unix_ms);
  // Whether a clock record is due: either none was written yet, or the stream has grown. Azimuth's
  // own writes (is_bookkeeping()) do not count as growth, or each would trigger another forever.
  bool has_news() const { return has_news_; }
  // Returns the next clock record, as RESP commands to send to the primary.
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

// Maps offsets to timestamps, using a stream's clock records. A record follows the writes that it
// covers, so add the whole stream before calling at().
class Timeline {
 public:
  // Takes the next command of the stream, and ignores it unless it is a clock record.
  void add(const Words& words);
  bool empty() const { return spans_.empty(); }
  // Returns the offset up to which clock records give the times; 0 if there are none.
  std::uint64_t end() const { return empty() ? 0 : spans_.back().behind; }
  // Returns the timestamp of the command that ends at `offset`. If no clock record covers the
  // command, returns the last earlier timestamp, or else `earliest`. Timestamps never decrease,
  // even if a clock was set back.
  Timestamp at(std::uint64_t offset, Timestamp earliest) const;

 private:
  struct Span {
    std::uint64_t behind;  // the span runs from this offset to the start of the next span
    Timestamp timestamp;
  };
  std::deque<Span> spans_;
};

// Identifies a unit: a transaction or script with several writes. The units of a merge are numbered
// from 1, in merge order. 0 stands for a write outside any unit.
using UnitId = std::uint32_t;

// The prefix of a merge's marker key. Each transaction of the merge sets this key before its
// writes, and deletes it at the end. So the replication stream shows which writes came from a
// merge, but no extra key remains in the data.
inline constexpr std::string_view kMarkerPrefix = "azimuth:merge:";
inline std::string marker_key(const std::string& merge_id) {
  return std::string(kMarkerPrefix) + merge_id;
}

// Returns the value that the marker key gets before the writes of `unit`. `filed_as` is the reason
// why the unit went to the conflict log, or empty if it is merged.
inline std::string unit_heading(UnitId unit, std::string_view filed_as) {
  return "unit " + std::to_string(unit) + " " + std::string(filed_as);
}

// The timestamp and unit of the merged writes that follow, as announced by the marker key.
struct MarkerState {
  Timestamp timestamp = 1;  // the marker's last numeric value
  UnitId unit = 0;

  // Takes the marker key's next value. If the value came from unit_heading(), returns the
  // `filed_as` that it contains. Unrecognized values are ignored, since a merge also uses the key
  // as a temporary source for PFMERGE.
  std::optional<std::string_view> read(std::string_view value) {
    if (read_number(value, timestamp)) timestamp = std::max<Timestamp>(timestamp, 1);
    if (!value.starts_with("unit ")) return std::nullopt;
    value.remove_prefix(value.find(' ') + 1);
    unit = static_cast<UnitId>(leading_number(value));
    return value.substr(value.find(' ') + 1);
  }
};

}  // namespace azimuth::merge
