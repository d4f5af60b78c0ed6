// The replies that one client is owed: how many, and by which connection.
//
// Invariant (I7): one connection owes them all, and it answers in order. So a request that must go
// elsewhere, or that azimuth answers itself, waits until nothing is owed. Pure.
#pragma once

#include <cstdint>

#include "conf/result.h"

namespace azimuth {

class Upstream;

class OwedReplies {
 public:
  uint32_t count() const { return count_; }
  bool any() const { return count_ != 0; }
  // Null if nothing is owed, or if Refusals or the client's shards::Pipeline keep the order.
  Upstream* upstream() const { return any() ? upstream_ : nullptr; }
  // The same, and afterwards the connection that answered last. That may close with this turn.
  Upstream* latest() const { return upstream_; }
  // Whether a request on `upstream` would keep the order.
  bool allows(const Upstream* upstream) const { return !any() || upstream_ == upstream; }

  // Aborts unless allows(upstream).
  void add(Upstream* upstream, uint32_t requests = 1) {
    AZIMUTH_CHECK(allows(upstream));
    upstream_ = upstream;
    count_ += requests;
  }
  void on_answered(uint32_t replies = 1) { count_ -= replies; }
  // Every request must follow, in order, so only reroute() calls this.
  void move_to(Upstream* upstream) { upstream_ = upstream; }
  // `upstream` has given all of its replies, and may close.
  void forget(const Upstream* upstream) {
    if (upstream_ == upstream) upstream_ = nullptr;
  }
  // The replies will never come, and the client is to be disconnected.
  void write_off() { *this = {}; }

 private:
  Upstream* upstream_ = nullptr;
  uint32_t count_ = 0;
};

}  // namespace azimuth
