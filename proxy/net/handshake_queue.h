// Shares a loop's time between TLS handshakes and everything else.
//
// A handshake takes about a millisecond, so a thousand that arrive together would stall the
// connected clients for a second. Instead they wait here, and each turn of the loop runs a short
// slice of them. Owned by one thread; empty when it is destroyed.
#pragma once

#include <uv.h>

#include <cstdint>
#include <list>

namespace azimuth {

class TlsPoll;

class HandshakeQueue {
 public:
  using Line = std::list<TlsPoll*>;
  struct Place {
    Line* line;
    Line::iterator at;
  };

  // Calls `handshake.take_turn()` later, unless it leaves first.
  Place enter(uv_loop_t* loop, TlsPoll& handshake);
  void leave(const Place& place) { place.line->erase(place.at); }

 private:
  void run_slice();

  Line fresh_;
  Line begun_;
  uv_idle_t* slices_ = nullptr;  // exists until a slice leaves nobody waiting
  uint64_t paused_ns_ = 0;       // when the last slice ended
};

}  // namespace azimuth
