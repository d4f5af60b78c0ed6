// Notices that a cluster has other members, but that only its primary has the data. Pure.
#pragma once

#include <optional>

#include "proxy/live/collector.h"

namespace azimuth::live {

// A switchover leaves all replicas out of sync for a moment, and the news that a copy has begun
// takes up to eight seconds to reach another member.
inline constexpr Duration kNoCopyPatience = seconds(15);

class CopyWatch {
 public:
  // Call about once a second. `collector` says how the members' copies are going.
  void on_tick(Instant now, const NodeReport& node, const Collector& collector);
  // Returns the problem "no_copy" if, for kNoCopyPatience, no replica has been in sync or has made
  // progress towards that. A client node does not follow copies, and so reports nothing.
  std::optional<Finding> finding(Instant now, const NodeReport& node) const;

 private:
  std::optional<Instant> lacks_since_;
};

}  // namespace azimuth::live
