// Clients' own connections to Redis, while they are made: only so many at once.
//
// The kernel keeps a few hundred that Redis has not accepted yet (tcp-backlog: 511), and is deaf to
// any more for a second. Thousands of clients that block in one moment would fill it again and
// again, and nearly all of them wait in vain. One after the other, each takes a few milliseconds.
//
// Owned by one worker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>

namespace azimuth {

class Backend;
class DedicatedUpstream;

class ConnectQueue {
 public:
  // Where a connection stands here.
  enum class Turn : uint8_t { kNone, kWaits, kMakes };

  explicit ConnectQueue(Backend& backend) : backend_(backend) {}

  // May it be made now? Else it waits, and is flushed when its turn has come.
  bool enter(DedicatedUpstream& upstream);
  // It stands, or it will not; or nobody wants it any more.
  void leave(DedicatedUpstream& upstream);
  // Some connection, of any kind, has become ready.
  void note_served();
  // When one got through last: whoever waits here has waited for Redis since then, not longer.
  uint64_t served_ms() const { return served_ms_; }

 private:
  size_t most() const;

  Backend& backend_;
  size_t making_ = 0;
  std::deque<DedicatedUpstream*> waiting_;
  uint64_t served_ms_ = 0;
};

}  // namespace azimuth
