// A replication offset in the current epoch, which workers can read and wait for. An epoch is the
// term of one primary. A node has two such offsets:
//   - The offset that the local replica has applied, as seen on azimuth's own replication
//     connection (proxy/group/redis/tap.h). This is a hint that a read is worth trying at that
//     replica, not a proof that the reply is fresh.
//   - On the primary's node, the offset that a quorum of the voting nodes has reached
//     (health/replication/safe_offset.h).
//
// Invariants: within an epoch the offset only grows. A worker that waits for an offset is woken
// once when it is reached. Only the control thread writes the offset; any thread may read it.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <utility>

#include "conf/position.h"

namespace azimuth {

class Applied {
 public:
  // Call before the worker threads start. `wake` runs on the control thread.
  void set_workers(unsigned workers, std::function<void(unsigned worker)> wake) {
    wake_at_ = std::make_unique<std::atomic<std::uint64_t>[]>(workers);
    for (unsigned i = 0; i < workers; ++i) wake_at_[i] = kNotWaiting;
    workers_ = workers;
    wake_ = std::move(wake);
  }

  // Publishes `position` and wakes the workers that wait for it. Control thread only.
  void set(Position position) {
    if (position.epoch != epoch_.load(std::memory_order_relaxed)) offset_.store(0);
    epoch_.store(position.epoch);
    offset_.store(position.offset);
    for (unsigned i = 0; i < workers_; ++i) {
      if (wake_at_[i].load() > position.offset) continue;
      if (wake_at_[i].exchange(kNotWaiting) != kNotWaiting) wake_(i);
    }
  }

  // Returns the offset reached in `epoch`, or 0 if the published epoch is a different one.
  std::uint64_t of(std::uint64_t epoch) const {
    const std::uint64_t offset = offset_.load();
    return epoch_.load() == epoch ? offset : 0;
  }
  Position get() const {
    const std::uint64_t epoch = epoch_.load();
    return {epoch, of(epoch)};
  }
  // Asks for `worker` to be woken when the published offset reaches `offset`. If a worker asks for
  // several offsets, only the lowest is remembered.
  void want(unsigned worker, std::uint64_t offset) {
    if (offset < wake_at_[worker].load()) wake_at_[worker].store(offset);
  }

 private:
  static constexpr std::uint64_t kNotWaiting = UINT64_MAX;
  std::atomic<std::uint64_t> epoch_{0};
  std::atomic<std::uint64_t> offset_{0};
  std::unique_ptr<std::atomic<std::uint64_t>[]> wake_at_;  // one offset per worker
  unsigned workers_ = 0;
  std::function<void(unsigned)> wake_;
};

}  // namespace azimuth
