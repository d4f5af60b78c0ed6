// The figures that the status page charts, and how they follow from the workers' counters. Pure.
#pragma once

#include <array>
#include <compare>
#include <cstdint>
#include <map>
#include <span>

#include "conf/instant.h"
#include "proxy/base/metrics.h"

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
// How fast one counter grew, per second.
float rate_between(const Reading& before, const Reading& after, uint64_t Reading::*counter);
// Leaves the lag at 0.
Load load_between(const Reading& before, const Reading& after);

// The last hour, by slot. Slot n begins at n * kSlot. A slot without figures is left out.
using History = std::map<int64_t, Load>;
inline constexpr Duration kSlot = seconds(5);
inline constexpr int64_t kSlotsKept = 720;
constexpr int64_t slot_of(Instant at) { return at.ms / kSlot.ms; }

}  // namespace azimuth::live
