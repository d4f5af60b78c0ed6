// Counts the subscribers that are moving to the local Redis and are not subscribed there yet, so
// that its promotion can wait for them (proxy/data/switchover.md). Workers count, and the control
// thread asks.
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
  // Counts for as long as it is not null.
  using Place = std::unique_ptr<const Standbys, Leave>;
  Place enter() const {
    ++count_;
    return Place(this);
  }

  // This node is elected for `epoch`. True: its promotion is to wait. Once false, it stays so.
  bool delay(std::uint64_t epoch, Instant now) {
    if (std::exchange(epoch_, epoch) != epoch) until_ = now + kDelayMax;
    if (count_ == 0) until_ = now;
    return now < until_;
  }
  // When to ask again.
  Instant next_wakeup(Instant now) const { return now < until_ ? now + milliseconds(1) : kNever; }

 private:
  // Only this node and its Redis are waited for, and need some 20 us for each subscriber.
  static constexpr Duration kDelayMax = milliseconds(250);

  mutable std::atomic<std::uint32_t> count_{0};
  std::uint64_t epoch_ = 0;
  Instant until_{};
};

}  // namespace azimuth
