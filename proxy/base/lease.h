// This node's permission to write to its local Redis: the epoch that it leads, when the lease
// expires, and which redis-server process was promoted. A worker checks it immediately before each
// write to the local Redis (I2: no write without a lease).
//
// Invariants: within an epoch the expiry only moves forward, until drop() sets it to zero. A lease
// is valid only for its own epoch. The process id names a redis-server whose promotion was seen to
// complete, never just whichever process listens at that address. Only the control thread sets the
// lease; any thread may read it.
#pragma once

#include <atomic>
#include <cstdint>

#include "proxy/base/applied.h"
#include "proxy/base/clock.h"
#include "proxy/base/quorum_count.h"
#include "proxy/base/standbys.h"

namespace azimuth {

class Lease {
 public:
  static constexpr std::uint64_t kAnyProcess = 0;  // the process is not checked
  static constexpr std::uint64_t kNoProcess = 1;   // no process has been promoted yet

  // For a node in front of a single Redis, which has no elections: the lease never expires, and
  // covers whichever process answers.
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
    // Read the epoch after the expiry, because the expiry may already belong to a newer epoch.
    return clock_now().ms < until_ms && epoch_.load() == epoch;
  }

  // Records the promoted process. The id comes from process_of() in proxy/redis/handshake.h.
  void set_process(std::uint64_t process) { process_.store(process); }
  bool any_process() const { return process_.load() == kAnyProcess; }
  bool is_promoted(std::uint64_t process) const { return process_.load() == process; }

  // How many replicas must confirm a `quorum` write in the epoch that this node leads.
  QuorumCount quorum;
  // The offset that a quorum of voters holds. `quorum` writes up to it may be acknowledged.
  Applied safe;
  // When a worker last waited for replicas to confirm a write (its uv_now()), or 0 if none has.
  // Unlike the rest of the lease, workers write this.
  std::atomic<std::uint64_t> copies_awaited_ms{0};
  // While there is a primary, the local Redis may serve replica reads until this time (by
  // uv_now()). Until then, no change of users is acknowledged before this Redis has it (I12).
  std::atomic<std::uint64_t> reads_until_ms{UINT64_MAX};
  // The id of the local redis-server process that has received all of the cluster's users (I12).
  std::atomic<std::uint64_t> users_process{kAnyProcess};
  Standbys standbys;

 private:
  std::atomic<std::uint64_t> process_{kNoProcess};
  std::atomic<std::uint64_t> epoch_{0};
  std::atomic<std::int64_t> until_ms_{0};
};

}  // namespace azimuth
