// Decides which lines of the conflict log need an operator's attention. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace azimuth::merge {

struct Loss;

enum class LossStanding : std::uint8_t {
  kMissing,   // the write may have been acknowledged, and the data lacks it
  kReplaced,  // a client has replaced the value, as it would have without a failover
  kHarmless,  // the data lacks nothing without the write
};
// A reason that this release does not know counts as kMissing.
LossStanding standing_of(const Loss& loss);

// The writes that end after the offset `begin` of a replication stream, and at `end` or before.
struct StreamRange {
  std::string replid;
  std::uint64_t begin = 0, end = 0;

  bool holds(std::uint64_t offset) const { return begin < offset && offset <= end; }
  friend bool operator==(const StreamRange&, const StreamRange&) = default;
};

// A replica logs the writes that it has inherited from a former primary, in case that primary never
// returns. Once that primary has merged them, they are in the data or in its own conflict log.
struct Inheritance {
  std::map<std::string, StreamRange> inherited;  // by the id of the merge that logged the writes
  std::vector<StreamRange> merged;               // oldest first
  // The merges of whose writes no client got a reply, as the cluster's history has proved.
  std::set<std::string> unacknowledged = {};

  // Whether a former primary has merged the write that `merge_id` logged as inherited.
  bool is_merged(const std::string& merge_id, std::uint64_t offset) const;
  // Whether `range` is not in `merged` yet, and may hold inherited writes.
  bool is_news(const StreamRange& range) const;
};

// The datagram in which members tell each other what they have merged. Older releases ignore it.
struct MergedRanges {
  bool asks = false;  // the sender has open inherited writes, and wants the others' ranges
  std::vector<StreamRange> ranges;
};
// Encodes the newest ranges, as many as fit into a datagram.
std::string to_text(const MergedRanges& message);
// Returns nothing for a damaged datagram, or one of another kind.
std::optional<MergedRanges> merged_ranges_from(std::string_view text);

}  // namespace azimuth::merge
