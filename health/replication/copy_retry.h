// Backs off a replica's requests after failed full copies, for example when the replica's disk is
// too small, its Redis cannot read the RDB format, or the connection keeps breaking. Redis itself
// would retry at once, and each attempt costs the source a fork.
//
// Invariants: the first failure is retried at once, since its cause may have passed. Then the
// pauses grow, up to a minute, until a copy succeeds. Pure; owned by the replica's end of a tunnel
// (the replication connection between two nodes).
#pragma once

#include <cstdint>
#include <utility>

#include "conf/instant.h"
#include "health/base/backoff.h"

namespace azimuth {

class CopyRetry {
 public:
  // Call when the replication source has answered +FULLRESYNC.
  void on_copy() { under_way_ = true; }
  // Call when the replica has synced successfully. Resets the backoff.
  void on_taken() {
    under_way_ = false;
    failures_ = 0;
    pauses_.reset();
  }
  // Call when the connection has ended or was refused. That counts as a failure if a copy was under
  // way. `random` is any 64 random bits, for the jitter of the pause.
  void on_end(Instant now, std::uint64_t random) {
    if (!std::exchange(under_way_, false)) return;
    if (++failures_ > 1) next_at_ = now + pauses_.next(random);
  }
  // Call when this node has cancelled the copy itself. A cancelled copy does not count as a
  // failure.
  void on_called_off() { under_way_ = false; }

  Instant next_at() const { return next_at_; }

 private:
  Backoff pauses_{seconds(3), seconds(60)};
  Instant next_at_{};
  unsigned failures_ = 0;
  bool under_way_ = false;
};

}  // namespace azimuth
