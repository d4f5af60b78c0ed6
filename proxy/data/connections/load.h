// Decides whether a client has so much in flight that it belongs on a "bulk" connection: a second
// shared connection to Redis, where the client does not delay other clients' small commands
// (connections.md).
//
// A client can change connections only while nothing is outstanding (I7). The traffic between two
// such moments is a "burst". The connection is chosen at the start of each burst. The choice
// depends on the bytes that have arrived, and on the size of the last burst that began with the
// same command. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>

#include "conf/limits.h"

namespace azimuth {

class Load {
 public:
  // A client's counters when a connection is chosen for its request. The totals may wrap.
  struct Now {
    uint32_t commands = 0;  // the number of commands dispatched so far
    uint32_t bytes = 0;     // bytes of those commands, and of the replies so far
    uint16_t command = 0;   // the request's row in the command table
    size_t arrived = 0;     // bytes of the request, and of what has arrived behind it
  };

  // Call for the first request of a burst. Returns true if the burst belongs on a bulk connection.
  bool begins_bulk(const Now& now) {
    // An unchanged count means that the same request is dispatched again after a wait.
    if (now.commands != commands_) end(now);
    save_totals(now);
    began_with_ = now.command;
    return now.arrived >= kArrivedBytesMin || now.command == heavy_;
  }

  // Call for a request that follows `inflight` unanswered ones. Returns true if the burst has
  // outgrown an ordinary connection, so that the request should start a new burst on a bulk
  // connection.
  bool outgrows(const Now& now, uint32_t inflight) {
    if (moved(now) + now.arrived < kArrivedBytesMin) return false;
    // The total of a client that is never idle grows without bound. So estimate the bytes in flight
    // from the average size of its recent commands.
    const uint32_t commands = now.commands - commands_;
    const uint64_t in_flight = commands == 0 ? 0 : moved(now) * inflight / commands;
    save_totals(now);
    if (in_flight + now.arrived < kInFlightBytesMin) return false;
    if (began_with_ != kNone) heavy_ = std::exchange(began_with_, kNone);
    return true;
  }
  // Call after outgrows() has returned true for `command`. The new burst that begins with `command`
  // then counts as bulk.
  void move_with(uint16_t command) { heavy_ = command; }

  // Ends the last burst and records whether it was large. Call for a request that uses no shared
  // connection to the primary.
  void end(const Now& now) {
    const uint16_t began_with = std::exchange(began_with_, kNone);
    if (began_with == kNone) return;
    if (moved(now) >= kInFlightBytesMin) {
      heavy_ = began_with;
    } else if (heavy_ == began_with) {
      heavy_ = kNone;
    }
  }
  // Ends the last burst without measuring it, for callers that lack the totals.
  void forget() { began_with_ = kNone; }

 private:
  static constexpr uint16_t kNone = UINT16_MAX;
  // A burst is bulk if kArrivedBytesMin arrive at once, or if kInFlightBytesMin are in flight.
  static constexpr size_t kArrivedBytesMin = 32 * kKiB;
  static constexpr size_t kInFlightBytesMin = 128 * kKiB;

  void save_totals(const Now& now) {
    commands_ = now.commands;
    bytes_ = now.bytes;
  }
  // Returns the bytes since the totals were last saved. The total can fall if a front end rewrites
  // requests, and the result is then 0.
  uint64_t moved(const Now& now) const {
    const uint32_t bytes = now.bytes - bytes_;
    return bytes > INT32_MAX ? 0 : bytes;
  }

  uint32_t commands_ = 0, bytes_ = 0;  // the totals at the last measurement
  uint16_t began_with_ = kNone;        // the first command of the current burst
  uint16_t heavy_ = kNone;             // the last burst that began with this command was large
};

}  // namespace azimuth
