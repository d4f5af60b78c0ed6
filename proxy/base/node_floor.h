// The node's floor: the replication position that every `causal` read at this node must reach,
// whatever its session. It covers all writes that preceded a pub/sub message or an invalidation
// delivered by this node, and the offsets announced by the primary's node.
//
// Invariants: a message is recorded here before it is sent. The node's floor is used only to route
// reads. Unlike the floor of a client's session, it causes no error for any client if a failover
// loses the writes up to that position. Thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <mutex>

#include "conf/position.h"

namespace azimuth {

class NodeFloor {
 public:
  // Raises the floor to `position`, unless it is already higher. Epochs are compared first, so a
  // position in a later epoch replaces the floor even if its offset is lower.
  void raise(Position position) {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (position <= get()) return;
    // Store the epoch first. A reader between the stores may then overestimate the new epoch's
    // floor, but never underestimates it.
    epoch_.store(position.epoch);
    offset_.store(position.offset);
  }
  Position get() const {
    const std::uint64_t offset = offset_.load();
    return {epoch_.load(), offset};
  }

  // Call for a pub/sub message or an invalidation whose replication position is unknown. Reads must
  // then see everything that the primary had written by `now_ms` (from monotonic_next_ms()). The
  // matching offset is learned later (session/freshness.h).
  void raise_to_time(std::uint64_t now_ms) {
    std::uint64_t last = time_ms_.load();
    while (last < now_ms && !time_ms_.compare_exchange_weak(last, now_ms)) {
    }
  }
  // Returns the latest time passed to raise_to_time(), or 0 if there was none.
  std::uint64_t time_ms() const { return time_ms_.load(); }

 private:
  std::mutex mutex_;  // serializes raise(); readers take no lock
  std::atomic<std::uint64_t> epoch_{0}, offset_{0}, time_ms_{0};
};

}  // namespace azimuth
