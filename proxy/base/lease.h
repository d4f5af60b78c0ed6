// This node's permission to write to its local Redis: the epoch (election term) in which this node
// is the primary, when the lease expires, and which redis-server process was promoted. A worker
// checks the lease immediately before each write to the local Redis (I2: no write without a lease).
//
// Invariants: within an epoch the expiry only moves forward, until drop() sets it to zero. A lease
// is valid only for its own epoch. The process id names a redis-server whose promotion was seen to
// complete, never just whichever process listens at that address. Only the control thread sets the
// lease; any thread may read it.
#pragma once

#include <atomic>
#include <cstdint>

#include "proxy/base/applied.h"
#include "proxy/base/async_gate.h"
#include "proxy/base/clock.h"
#include "proxy/base/quorum_count.h"
#include "proxy/base/read_lease_board.h"
#include "proxy/base/standbys.h"
#include "proxy/base/tunnel_board.h"

namespace azimuth {

class Lease {
 public:
  static constexpr std::uint64_t kAnyProcess = 0;  // the process is not checked
  static constexpr std::uint64_t kNoProcess = 1;   // no process has been promoted yet

  // Grants a lease that never expires, and that covers any redis-server process. This is for a node
  // in front of a single Redis, where there are no elections.
  void grant_for_ever() {
    set(0, kNever);
    set_process(kAnyProcess);
  }
  void set(std::uint64_t epoch, Instant until) {
    if (epoch != epoch_.load(std::memory_order_relaxed)) until_ms_.store(0);
    epoch_.store(epoch);
    until_ms_.store(until.ms);
  }
  void drop() { until_ms_.store(0); }
  // Returns true if this node leads `epoch` right now.
  bool holds(std::uint64_t epoch) const {
    const std::int64_t until_ms = until_ms_.load();
    if (until_ms == kNever.ms) return true;
    // Read the epoch after the expiry. If set() has just stored the expiry of a newer epoch, this
    // order sees that newer epoch too, and so does not apply its expiry to the old one.
    return clock_now().ms < until_ms && epoch_.load() == epoch;
  }

  // Records the promoted process. The id comes from process_of() in proxy/redis/handshake.h.
  void set_process(std::uint64_t process) { process_.store(process); }
  bool any_process() const { return process_.load() == kAnyProcess; }
  std::uint64_t process() const { return process_.load(); }
  bool is_promoted(std::uint64_t process) const { return process_.load() == process; }

  // How many replicas must confirm a `quorum` write in the epoch that this node leads.
  QuorumCount quorum;
  // The replication offset that a quorum of the voting nodes has reached. Writes with `quorum`
  // durability may be acknowledged up to this offset.
  Applied safe;
  // The time at which a worker last waited for replicas to confirm a write, on the clock of
  // uv_now(). It is 0 if no worker has waited yet. Unlike the other members, this one is written by
  // workers.
  std::atomic<std::uint64_t> copies_awaited_ms{0};
  // While the cluster has a primary, the local Redis may serve replica reads only until this time,
  // on the clock of uv_now(). Until then, the cluster acknowledges no ACL change that the local
  // Redis has not received. Reads are thus never checked against an outdated ACL (invariant I12).
  std::atomic<std::uint64_t> reads_until_ms{UINT64_MAX};
  // The id of the local redis-server process that has received all of the cluster's ACL users
  // (invariant I12).
  std::atomic<std::uint64_t> users_process{kAnyProcess};
  Standbys standbys;
  AsyncGate async;
  TunnelBoard tunnels;
  // The read lease of the local Redis, while it is a replica (invariant I19).
  ReadLeaseBoard reads;

 private:
  std::atomic<std::uint64_t> process_{kNoProcess};
  std::atomic<std::uint64_t> epoch_{0};
  std::atomic<std::int64_t> until_ms_{0};
};

}  // namespace azimuth
