// Limits how many dedicated connections to Redis are being opened at once.
//
// Redis's accept backlog holds a few hundred (tcp-backlog: 511); a connection beyond that is
// retried only after a second. Thousands of clients that block at the same moment would overflow it
// again and again. Taking turns, each needs a few milliseconds.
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
  // Whether a connection is outside the queue, waiting in it, or connecting.
  enum class Turn : uint8_t { kNone, kWaits, kMakes };

  explicit ConnectQueue(Backend& backend) : backend_(backend) {}

  // True if `upstream` may connect now. Otherwise it is queued, and flushed when its turn comes.
  bool enter(DedicatedUpstream& upstream);
  // Passes the turn on: `upstream` is ready, has failed, or is no longer needed.
  void leave(DedicatedUpstream& upstream);
  // Some connection, of any kind, has become ready.
  void note_served();
  // When a connection last became ready. Queued connections time out counting from here.
  uint64_t served_ms() const { return served_ms_; }

 private:
  size_t connecting_max() const;

  Backend& backend_;
  size_t connecting_ = 0;
  std::deque<DedicatedUpstream*> waiting_;
  uint64_t served_ms_ = 0;
};

}  // namespace azimuth
