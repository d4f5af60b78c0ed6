// Counts the pub/sub clients whose subscriptions are still being moved to the local Redis. The
// promotion of that Redis to primary waits for them (proxy/data/switchover.md). Workers update the
// count, and the control thread reads it.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>

#include "conf/instant.h"

namespace azimuth {

class Standbys {
  struct Leave {
    void operator()(const Standbys* counted) const { --counted->count_; }
  };

 public:
  // A handle that keeps one subscriber counted until the handle is reset or destroyed.
  using Place = std::unique_ptr<const Standbys, Leave>;
  Place enter() const {
    ++count_;
    return Place(this);
  }

  // Call when this node is elected for `epoch`. Returns true while the promotion should wait for
  // subscribers. Once false, the result stays false for that epoch.
  bool delay(std::uint64_t epoch, Instant now) {
    if (std::exchange(epoch_, epoch) != epoch) until_ = now + kDelayMax;
    if (count_ == 0) until_ = now;
    return now < until_;
  }
  // Returns the time at which delay() should be called again, or kNever if the wait is over.
  Instant next_wakeup(Instant now) const { return now < until_ ? now + milliseconds(1) : kNever; }

 private:
  // The longest time that a promotion waits for subscribers. It can be short, because moving a
  // subscriber involves only this node and its own Redis, and takes about 20 us.
  static constexpr Duration kDelayMax = milliseconds(250);

  mutable std::atomic<std::uint32_t> count_{0};
  std::uint64_t epoch_ = 0;
  Instant until_{};
};

}  // namespace azimuth
