// Stops a connection at a clean place while the primary hands over. Requests behind that place
// have not left, so they can go to the successor and a planned move loses nothing.
//
// Invariant: until break_off(), the fence splits no request, no transaction, and no `quorum` write
// from its question. Pure.
#pragma once

#include <cstdint>

#include "proxy/redis/quorum_hold.h"
#include "proxy/redis/request_queue.h"

namespace azimuth {

class HandOverHold {
 public:
  explicit HandOverHold(RequestQueue& queue) : queue_(queue) {}

  bool held() const { return held_; }
  uint64_t held_for_ms(uint64_t now_ms) const { return now_ms - since_ms_; }

  void hold(uint64_t now_ms);
  // Sets the queue's fence if a clean place exists by now. `unfinished`: the client is still
  // sending the last request or transaction.
  void find_fence(bool unfinished);
  // Stops where sending has got to, clean or not. A request that is cut there does not run.
  void break_off();
  // The queue has been emptied: whatever is queued again stays for the successor.
  void on_emptied();
  void release();
  // Call this before the queue is written.
  void on_sending() { stopped_sending_ = held_; }
  // It is a hand-over that has kept the unsent requests back, even if it is over by now.
  bool stopped_sending() const { return stopped_sending_; }

  // Everything in front of the fence is answered, except for commands that block or subscribe.
  bool quiet(const QuorumHold& quorum);

 private:
  bool lacks_fence() const { return held_ && queue_.fence() == RequestQueue::kNoFence; }

  RequestQueue& queue_;
  bool held_ = false;
  bool stopped_sending_ = false;
  uint64_t since_ms_ = 0;
};

}  // namespace azimuth
