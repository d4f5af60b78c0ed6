// What every `causal` read at this node must reach, whatever its session: all that was written
// before a pub/sub message or an invalidation that the node has delivered, and the offsets that the
// primary's node has announced.
//
// Invariants: a message is recorded here before its bytes are sent. The floor only routes reads: it
// becomes part of no session's floor, so nobody is told if a failover loses it. Thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <mutex>

#include "conf/position.h"

namespace azimuth {

class NodeFloor {
 public:
  // A position of an earlier epoch changes nothing, and one of a later epoch replaces the floor.
  void raise(Position position) {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (position <= get()) return;
    // A reader between the stores takes the new epoch's floor for too high, and never for too low.
    epoch_.store(position.epoch);
    offset_.store(position.offset);
  }
  Position get() const {
    const std::uint64_t offset = offset_.load();
    return {epoch_.load(), offset};
  }

  // For a message whose position is not known: the floor is whatever the primary had written at
  // `now_ms`, which is monotonic_next_ms(). A later proof (session/freshness.h) tells how much.
  void raise_to_time(std::uint64_t now_ms) {
    std::uint64_t last = time_ms_.load();
    while (last < now_ms && !time_ms_.compare_exchange_weak(last, now_ms)) {
    }
  }
  // The latest such time; 0: none.
  std::uint64_t time_ms() const { return time_ms_.load(); }

 private:
  std::mutex mutex_;  // of writers
  std::atomic<std::uint64_t> epoch_{0}, offset_{0}, time_ms_{0};
};

}  // namespace azimuth
