// What a node records about itself for the status pages: how it is now, its last hour and its
// events. Pure.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "proxy/group/status/report.h"
#include "proxy/live/load.h"
#include "proxy/live/timeline.h"

namespace azimuth::live {

struct ReplicaLag {
  std::string id;
  uint64_t bytes = 0;
  uint64_t ms = 0;  // the age of the oldest write that it lacks; 0: small or unknown
  bool too_far = false;
};

// The lag of a member: as back-pressure measures it, or else by the two offsets.
ReplicaLag lag_of(const MemberStatus& member);

// What a node's Redis is doing. In the order of the wire format.
enum class Activity : uint8_t {
  kServing,
  kGone,
  kSilent,
  kLoadingData,
  kAwaitingCopy,
  kTakingCopy
};

// For how many readings, a second apart, a refusal keeps the page from saying that all is well.
inline constexpr size_t kRefusalSeconds = 10;

// A node in the last second.
struct Vitals {
  uint64_t epoch = 0;
  Load load;
  float cpu_percent = 0;  // of one core, used by azimuth
  std::string server;     // "Redis 7.0.15"
  Activity activity = Activity::kServing;
  float copy_percent = 0;  // 0: unknown
  std::string trouble;     // for people; empty if there is none
  // On a replica: the node that it replicates from, and the bytes per second that arrive.
  std::string source;
  float stream_rate = 0, stream_wire_rate = 0;
  // On the primary, and on a node that follows: the replicas, slowest first.
  std::vector<ReplicaLag> lags;
  uint64_t write_delay_us = 0;
  // The release that has none of the following sends no rankings either.
  bool ranks = false;
  RefusalCounts refusals{};  // in the last kRefusalSeconds
  Pause pause;
  std::optional<RedisUsage> usage;
  // Redis refuses writes, for the reason in `trouble`. Older releases do not send this flag.
  bool writes_fail = false;
};

class Journal {
 public:
  // Call about once a second. Returns the slot that this has completed in history(), if any.
  std::optional<int64_t> record(const NodeReport& node, Reading reading);
  // Refreshes what in vitals() is not a rate.
  void observe(const NodeReport& node);

  const Vitals& vitals() const { return vitals_; }
  const History& history() const { return history_; }
  const Timeline& timeline() const { return timeline_; }
  Timeline& timeline() { return timeline_; }

 private:
  Vitals vitals_;
  History history_;
  Timeline timeline_;
  std::optional<Reading> last_;
  Reading slot_start_;
  uint64_t counted_local_ = 0;  // the last reads_local, as the workers counted it
  float slot_lag_bytes_ = 0;
  std::deque<RefusalCounts> refusals_{RefusalCounts{}};  // of the last readings, oldest first
};

}  // namespace azimuth::live
