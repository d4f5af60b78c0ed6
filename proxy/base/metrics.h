// A worker's counters, gauges and histograms. They are on the hot path, so an update is a plain
// load, add and store.
//
// Large because WorkerMetrics is a flat record with one field for each metric. No invariant ties
// the fields together, so splitting it would only lengthen their names.
//
// Invariants: only the owning worker writes its WorkerMetrics. Any thread may read; each value is
// exact, but together they are not an atomic snapshot. Counters only grow; gauges go up and down.
// The metrics outlive the worker's thread, since the control thread reads them until exit.
#pragma once

#include <array>
#include <atomic>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "router/command_table.h"
#include "router/route.h"

namespace azimuth {

class Counter {
 public:
  // Only one thread writes a counter, so a load and a store suffice. They are cheaper than an
  // atomic increment.
  void add(uint64_t n = 1) {
    value_.store(value_.load(std::memory_order_relaxed) + n, std::memory_order_relaxed);
  }
  uint64_t get() const { return value_.load(std::memory_order_relaxed); }

 private:
  std::atomic<uint64_t> value_{0};
};

class Gauge {
 public:
  void set(int64_t value) { value_.store(value, std::memory_order_relaxed); }
  void add(int64_t n) { set(get() + n); }
  int64_t get() const { return value_.load(std::memory_order_relaxed); }

 private:
  std::atomic<int64_t> value_{0};
};

// A histogram of durations in microseconds. Bucket i counts the durations above 2^(i-1) and up to
// 2^i. The first bucket also counts 0, and the last one counts everything above 2^26 us (67 s).
class Histogram {
 public:
  static constexpr size_t kBuckets = 28;
  static constexpr uint64_t upper_us(size_t bucket) { return uint64_t{1} << bucket; }
  static constexpr size_t bucket_of(uint64_t us) {
    const auto bucket = static_cast<size_t>(std::bit_width(us - (us != 0)));
    return bucket < kBuckets ? bucket : kBuckets - 1;
  }
  void record(uint64_t us, uint64_t times = 1) {
    buckets_[bucket_of(us)].add(times);
    sum_us_.add(us * times);
  }
  uint64_t bucket(size_t i) const { return buckets_[i].get(); }
  uint64_t sum_us() const { return sum_us_.get(); }

 private:
  std::array<Counter, kBuckets> buckets_;
  Counter sum_us_;
};

// Each enum below has a table of label names in the same order. Add a new value to both.

enum class CommandRoute : uint8_t { kReads, kWrites, kDedicated, kLocal };
inline constexpr std::array<std::string_view, 4> kCommandRouteNames = {"reads", "writes",
                                                                       "dedicated", "local"};

// Why a client's connection ended. (The pragma is for GCC 12, which wrongly warns that a scoped
// enumerator shadows a limit of the same name.)
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wshadow"
enum class CutReason : uint8_t {
  kClosed,          // the client closed the connection or sent QUIT
  kReset,           // the client's socket had an error
  kIdle,            // the client was idle for client_idle_timeout_s
  kOutputLimit,     // the client did not read its replies
  kBufferedLimit,   // the node's buffers were full and this client held the most
  kProtocol,        // the client sent invalid RESP
  kCrossProtocol,   // the client sent POST or Host:, as a browser would
  kKilled,          // CLIENT KILL or ACL DELUSER disconnected the client
  kTooManyClients,  // refused on accept: clients_max was reached
  kUpstream,        // the client's dedicated connection to Redis ended
  kDrain,           // this process is shutting down
  kTls,             // TLS failed, or the client used TLS on a plain listener
};
inline constexpr std::array<std::string_view, 12> kCutReasonNames = {
    "closed",         "reset",  "idle",        "output-limit", "buffered-limit", "protocol",
    "cross-protocol", "killed", "clients-max", "upstream",     "drain",          "tls"};

// The kinds of error reply sent to clients.
enum class ErrorKind : uint8_t {
  kUncertain,    // -UNCERTAIN: the command was sent, but the connection broke before the reply
  kClusterDown,  // -CLUSTERDOWN: the command was never sent, because Redis stayed unreachable
  kProtocol,     // -ERR Protocol error
  kRefused,      // a command that azimuth does not let through
  kRedis,        // Redis's own error reply, forwarded
};
inline constexpr std::array<std::string_view, 5> kErrorKindNames = {"uncertain", "clusterdown",
                                                                    "protocol", "refused", "redis"};

// Why a client's well-formed request or its connection was refused.
enum class RefusalCause : uint8_t {
  kLogin,       // a wrong user or password
  kPermission,  // the reply was NOPERM or NOAUTH
  kServer,      // OOM, MISCONF, CLUSTERDOWN and similar errors
  kConnection,  // clients_max was reached, or TLS failed
};
inline constexpr std::array<std::string_view, 4> kRefusalCauseNames = {"login", "permission",
                                                                       "server", "connection"};

static_assert(kCommandRouteNames.size() == static_cast<size_t>(CommandRoute::kLocal) + 1);
static_assert(kCutReasonNames.size() == static_cast<size_t>(CutReason::kTls) + 1);
static_assert(kErrorKindNames.size() == static_cast<size_t>(ErrorKind::kRedis) + 1);
static_assert(kRefusalCauseNames.size() == static_cast<size_t>(RefusalCause::kConnection) + 1);

// The statuses of REST responses.
inline constexpr std::array<unsigned, 12> kRestStatuses = {200, 204, 400, 401, 405, 408,
                                                           413, 414, 429, 431, 500, 503};

inline constexpr size_t kReasonCount = static_cast<size_t>(Reason::kVacant) + 1;

struct alignas(64) WorkerMetrics {
  // Commands by id and route, counted when forwarded or answered locally. Commands that are not in
  // the command table share kExtraCommandId.
  std::array<std::array<Counter, kCommandRouteNames.size()>, kCommandIdCount> commands;
  // Counts reads by the reason for which they were routed to the primary or to a replica.
  std::array<Counter, kReasonCount> reads_by_reason;
  Histogram read_latency, write_latency;  // from request parsed to reply parsed

  Counter client_bytes_in, client_bytes_out;
  Counter upstream_bytes_in, upstream_bytes_out;

  Counter connections_accepted;
  Gauge connections_current;
  std::array<Counter, kCutReasonNames.size()> connections_cut;

  Counter upstream_connects, upstream_connect_failures;
  Gauge upstream_connections;  // open connections to Redis, both shared and dedicated
  Gauge upstream_queued;       // requests that wait for a connection
  Gauge upstream_in_flight;    // requests sent and not answered
  Gauge upstream_away_ms;      // how long the primary has been unreachable

  std::array<Counter, kErrorKindNames.size()> errors;
  std::array<Counter, kRefusalCauseNames.size()> refusals;
  Counter floors_lost;       // sessions that had seen data which a failover lost
  Counter gates_closed;      // batches of reads whose replica failed the freshness check
  Counter unleased_reads;    // reads that waited for a read lease, or went to the primary for one
  Counter commands_resent;   // retries of reads, and of commands that are known not to have run
  Counter scripts_reloaded;  // SCRIPT LOAD repeated after NOSCRIPT

  // These measure the back-pressure from a lagging replica. They are the number of delayed batches
  // of writes, the sum of their delays, and the delay that currently applies.
  Counter writes_delayed, write_delay_us;
  Gauge write_delay_now_us;

  std::array<Counter, kRestStatuses.size()> rest_responses;

  Gauge dedicated_in_use, dedicated_idle;
  Gauge buffered_bytes;  // held requests and unsent replies of all this worker's clients

  // `pause_ms` is how long writes had to wait when the primary last changed. `pause_epoch` is the
  // new primary's epoch, or 0 if the primary has never changed.
  Gauge pause_ms, pause_epoch;
  // The latency for each command id, from parsing the request to parsing the reply.
  std::array<Histogram, kCommandIdCount> command_latency;

  void count_command(size_t id, CommandRoute route, uint64_t n = 1) {
    commands[id < kCommandIdCount ? id : kExtraCommandId][static_cast<size_t>(route)].add(n);
  }
  void count_read(Reason reason, uint64_t n = 1) {
    reads_by_reason[static_cast<size_t>(reason)].add(n);
  }
  void count_response(unsigned status) {
    for (size_t i = 0; i < kRestStatuses.size(); ++i) {
      if (kRestStatuses[i] == status) return rest_responses[i].add();
    }
  }
  void count_refusal(RefusalCause cause) { refusals[static_cast<size_t>(cause)].add(); }
  void count_cut(CutReason reason) { connections_cut[static_cast<size_t>(reason)].add(); }
  void count_error(ErrorKind kind) { errors[static_cast<size_t>(kind)].add(); }
};

}  // namespace azimuth
