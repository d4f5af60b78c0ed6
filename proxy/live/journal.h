// A node's record of itself for the status pages: its current state (Vitals), its load in the last
// hour, and its events. The figures are computed from the workers' counters. Pure.
#pragma once

#include <array>
#include <compare>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "conf/instant.h"
#include "proxy/base/metrics.h"
#include "proxy/group/status/report.h"
#include "proxy/live/timeline.h"

namespace azimuth::live {

// What the clients of one node, or of several, did in an interval.
struct Load {
  // Writes, reads and errors are rates per second.
  float writes = 0;
  float reads_local = 0, reads_remote = 0, reads_primary = 0;
  float errors = 0;  // azimuth's own error replies, plus clients disconnected after losing Redis
  float redis_errors = 0;

  float clients = 0;
  float read_p99_us = 0, write_p99_us = 0;  // 0: there were no such commands
  float lag_bytes = 0;                      // the slowest replica's lag, if this node measures it

  // Merges in another node's load. Rates and clients are added. Latency and lag take the maximum.
  void include(const Load& other);
  friend bool operator==(const Load&, const Load&) = default;
};

struct Figure {
  const char* name;
  float Load::* field;
  bool adds_up;
};
// The order of these rows is part of the wire format, so only append.
inline constexpr std::array<Figure, 10> kFigures = {{
    {"writes", &Load::writes, true},
    {"reads_local", &Load::reads_local, true},
    {"reads_remote", &Load::reads_remote, true},
    {"reads_primary", &Load::reads_primary, true},
    {"errors", &Load::errors, true},
    {"redis_errors", &Load::redis_errors, true},
    {"clients", &Load::clients, true},
    {"read_p99_us", &Load::read_p99_us, false},
    {"write_p99_us", &Load::write_p99_us, false},
    {"lag_bytes", &Load::lag_bytes, false},
}};

using RefusalCounts = std::array<uint64_t, kRefusalCauseNames.size()>;

// Records how long writes had to wait until the primary of `epoch` took over. Pauses compare by
// epoch and then by length, so the maximum is the longest pause of the latest epoch. The page shows
// that one.
struct Pause {
  uint64_t epoch = 0;  // 0: the primary has never changed
  uint64_t ms = 0;

  // NOLINTNEXTLINE(modernize-use-nullptr): clang-tidy 14 mistakes the 0 of the comparison
  friend auto operator<=>(const Pause&, const Pause&) = default;
};

// A node's counters at one moment.
struct Reading {
  using Buckets = std::array<uint64_t, Histogram::kBuckets>;
  Instant at;
  Buckets reads{}, writes{};  // latency histograms
  uint64_t reads_local = 0, reads_remote = 0, errors = 0, redis_errors = 0;
  int64_t clients = 0;
  // Replication bytes received, uncompressed and on the wire.
  uint64_t stream_bytes = 0, stream_wire_bytes = 0;
  uint64_t cpu_us = 0;
  RefusalCounts refusals{};
  Pause pause;
};

// Sums the workers' counters. Leaves `stream_bytes`, `stream_wire_bytes` and `cpu_us` at 0.
Reading read_counters(Instant now, std::span<const WorkerMetrics* const> workers);

// The load in the last hour, keyed by time slot. Slot n begins at the time n * kSlot. Slots without
// data have no entry.
using History = std::map<int64_t, Load>;
inline constexpr Duration kSlot = seconds(5);
inline constexpr int64_t kSlotsKept = 720;
constexpr int64_t slot_of(Instant at) { return at.ms / kSlot.ms; }

struct ReplicaLag {
  std::string id;
  uint64_t bytes = 0;
  uint64_t ms = 0;  // the age of the oldest write that the replica lacks; 0 if small or unknown
  bool too_far = false;
};

// Returns the replication lag of `member`. It uses the measurement that drives back-pressure, if
// there is one. Otherwise it uses the difference between the member's offset and the primary's.
ReplicaLag lag_of(const MemberStatus& member);

// What a node's Redis is doing. The order of the values is part of the wire format.
enum class Activity : uint8_t {
  kServing,
  kGone,
  kSilent,
  kLoadingData,
  kAwaitingCopy,
  kTakingCopy
};

// After a client was refused, the page shows a warning for this many seconds. The time is counted
// in readings of the counters, which are a second apart.
inline constexpr size_t kRefusalSeconds = 10;

// A node's current state, and its load in the last second.
struct Vitals {
  uint64_t epoch = 0;
  Load load;
  float cpu_percent = 0;  // azimuth's CPU use; 100 is one core
  std::string server;     // the server's name and version, such as "Redis 7.0.15"
  Activity activity = Activity::kServing;
  float copy_percent = 0;  // the progress of a full resync; 0 if unknown
  std::string trouble;     // a description of the node's problem, or empty if it has none
  // On a replica: the node that it replicates from, and the bytes per second that arrive.
  std::string source;
  float stream_rate = 0, stream_wire_rate = 0;
  // The replicas' lags, slowest first. The list is filled on the primary's node, and on a node that
  // follows externally managed Redis servers (follow mode).
  std::vector<ReplicaLag> lags;
  uint64_t write_delay_us = 0;
  // True if the node sends rankings of its busiest clients and keys. An older release sends neither
  // rankings nor the fields below.
  bool ranks = false;
  RefusalCounts refusals{};  // counts the refusals of clients in the last kRefusalSeconds
  Pause pause;
  std::optional<RedisUsage> usage;
  // Redis refuses writes, for the reason in `trouble`. Older releases do not send this flag.
  bool writes_fail = false;
  LongStep step = {};              // older releases send none
  LeaseLack lease_lack = {};       // nor this
  bool workers_are_limit = false;  // nor this
};

class Journal {
 public:
  // Call about once a second. If the reading completes a slot of history(), returns that slot.
  std::optional<int64_t> record(const NodeReport& node, Reading reading);
  // Refreshes the fields of vitals() that are not rates.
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
  // The refusal counters of the last readings, oldest first.
  std::deque<RefusalCounts> refusals_{RefusalCounts{}};
};

}  // namespace azimuth::live
