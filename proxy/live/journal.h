// What a node records about itself for the status pages: how it is now, its last hour and its
// events. The figures follow from the workers' counters. Pure.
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
  // Per second.
  float writes = 0;
  float reads_local = 0, reads_remote = 0, reads_primary = 0;
  float errors = 0;  // azimuth's own error replies, and clients cut because Redis was lost
  float redis_errors = 0;

  float clients = 0;
  float read_p99_us = 0, write_p99_us = 0;  // 0: there were no such commands
  float lag_bytes = 0;                      // of the slowest replica, if this node measures it

  // Includes another node: rates and clients add up, latency and lag are the worst.
  void include(const Load& other);
  friend bool operator==(const Load&, const Load&) = default;
};

struct Figure {
  const char* name;
  float Load::*field;
  bool adds_up;
};
// In the order of the wire format: only append.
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

// How long writes waited for the primary of `epoch`. Of two, the greater is the one to show.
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
  Buckets reads{}, writes{};  // by latency
  uint64_t reads_local = 0, reads_remote = 0, errors = 0, redis_errors = 0;
  int64_t clients = 0;
  uint64_t stream_bytes = 0, stream_wire_bytes = 0;  // replication received
  uint64_t cpu_us = 0;
  RefusalCounts refusals{};
  Pause pause;
};

// Fills in all but the stream and the CPU time.
Reading read_counters(Instant now, std::span<const WorkerMetrics* const> workers);

// The last hour, by slot. Slot n begins at n * kSlot. A slot without figures is left out.
using History = std::map<int64_t, Load>;
inline constexpr Duration kSlot = seconds(5);
inline constexpr int64_t kSlotsKept = 720;
constexpr int64_t slot_of(Instant at) { return at.ms / kSlot.ms; }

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
