// Whether a client has so much in flight that it belongs on a bulk connection, out of the way of
// other clients' small commands (connections.md).
//
// A client can change connections only while nothing is outstanding (I7). So each *burst*, from
// such a moment to the next, is placed when it begins: by the bytes that have arrived, and by what
// came of the last burst that began with the same command. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>

#include "conf/limits.h"

namespace azimuth {

class Load {
 public:
  // A client at the moment when one of its requests is placed. The totals may wrap.
  struct Now {
    uint32_t commands = 0;  // dispatched so far
    uint32_t bytes = 0;     // of those commands, and of the replies so far
    uint16_t command = 0;   // the request's row
    size_t arrived = 0;     // bytes of the request, and of what has arrived behind it
  };

  // The request begins a burst. True: that belongs on a bulk connection.
  bool begins_bulk(const Now& now) {
    if (now.commands != commands_) end(now);  // else the same request has waited, and comes again
    mark(now);
    began_with_ = now.command;
    return now.arrived >= kArrivedBytesMin || now.command == heavy_;
  }

  // The request follows `inflight` others. True: the burst has become too large for an ordinary
  // connection, and if the request begins a burst instead, that is bulk.
  bool outgrows(const Now& now, uint32_t inflight) {
    if (moved(now) + now.arrived < kArrivedBytesMin) return false;
    // A client that is never idle moves any number of bytes, so its recent commands stand for those
    // in flight.
    const uint32_t commands = now.commands - commands_;
    const uint64_t in_flight = commands == 0 ? 0 : moved(now) * inflight / commands;
    mark(now);
    if (in_flight + now.arrived < kInFlightBytesMin) return false;
    if (began_with_ != kNone) heavy_ = std::exchange(began_with_, kNone);
    return true;
  }
  // The request that outgrew its connection waits until it begins a burst.
  void move_with(uint16_t command) { heavy_ = command; }

  // The request goes to no shared connection of the primary, and the last burst is over.
  void end(const Now& now) {
    const uint16_t began_with = std::exchange(began_with_, kNone);
    if (began_with == kNone) return;
    if (moved(now) >= kInFlightBytesMin) {
      heavy_ = began_with;
    } else if (heavy_ == began_with) {
      heavy_ = kNone;
    }
  }
  // The same where the totals are not at hand.
  void forget() { began_with_ = kNone; }

 private:
  static constexpr uint16_t kNone = UINT16_MAX;
  // A burst is bulk if so much of it has arrived at once, or if so much is in flight.
  static constexpr size_t kArrivedBytesMin = 32 * kKiB;
  static constexpr size_t kInFlightBytesMin = 128 * kKiB;

  void mark(const Now& now) {
    commands_ = now.commands;
    bytes_ = now.bytes;
  }
  // A front that rewrites requests counts other bytes than those that arrive, so this may fall.
  uint64_t moved(const Now& now) const {
    const uint32_t bytes = now.bytes - bytes_;
    return bytes > INT32_MAX ? 0 : bytes;
  }

  uint32_t commands_ = 0, bytes_ = 0;  // the totals when they were last looked at
  uint16_t began_with_ = kNone;        // the burst that is not judged yet
  uint16_t heavy_ = kNone;             // the last burst that began with this command was large
};

}  // namespace azimuth
