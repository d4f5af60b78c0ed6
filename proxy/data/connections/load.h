// Decides whether a client is "heavy": it has so much in flight that it would delay other clients'
// small commands on a shared connection. Heavy clients use "bulk" connections (connections.md).
//
// A client can change connections only while nothing is outstanding (I7). The traffic between two
// such moments is a "burst". A burst is heavy if much of it arrives at once, or if a recent burst
// was large. Reads and writes are remembered apart, so that the small writes of a client that
// downloads do not wait behind another client's import. Pure.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

#include "conf/limits.h"

namespace azimuth {

class Load {
 public:
  // For how many bursts a large burst is remembered.
  static constexpr uint8_t kRememberedBursts = 16;

  // A client's counters when a connection is chosen for its request. The totals may wrap.
  struct Now {
    uint32_t commands = 0;  // the number of commands dispatched so far
    uint32_t bytes = 0;     // bytes of those commands, and of the replies so far
    size_t arrived = 0;     // bytes of the request, and of what has arrived behind it
    uint32_t inflight = 0;  // unanswered requests; 0 begins a burst
    bool writes = false;    // the request may write
  };

  // Whether the current burst is heavy.
  bool heavy() const { return heavy_; }
  // Whether a client with so many unread replies would stop even a bulk connection.
  static bool needs_own_connection(size_t unread_bytes) {
    return unread_bytes > kClientOutputHighBytes;
  }

  // Updates heavy(). A request that is dispatched again after a wait gets the same result.
  void on_request(const Now& now) {
    if (now.inflight != 0) return continue_burst(now);
    if (kind_ != kUnmeasured && now.commands != commands_) record(moved(now));
    save_totals(now);
    kind_ = kind_of(now.writes);
    heavy_ = now.arrived >= kArrivedBytesMin || credit_[kind_] != 0;
  }
  // Takes the size of a whole reply. Replies up to kStreamThresholdBytes may be left out.
  void on_reply(size_t bytes, bool writes) {
    if (bytes > kStreamThresholdBytes) become_heavy(writes);
  }
  // Ends the burst without measuring it. Call when the client turns to a connection of its own.
  void forget() { kind_ = kUnmeasured; }

 private:
  enum Kind : uint8_t { kReading, kWriting, kUnmeasured };
  // Redis takes 16 KiB from each connection in turn, so this is twice a direct client's share.
  static constexpr size_t kArrivedBytesMin = 32 * kKiB;
  // A burst is large with so many bytes of requests and replies in flight.
  static constexpr size_t kInFlightBytesMin = 128 * kKiB;

  static Kind kind_of(bool writes) { return writes ? kWriting : kReading; }

  void continue_burst(const Now& now) {
    if (kind_ == kUnmeasured || moved(now) + now.arrived < kArrivedBytesMin) return;
    // The total of a client that is never idle grows without bound. So estimate the bytes in flight
    // from the average size of its recent commands.
    const uint32_t commands = now.commands - commands_;
    const uint64_t in_flight = commands == 0 ? 0 : moved(now) * now.inflight / commands;
    save_totals(now);
    if (in_flight + now.arrived >= kInFlightBytesMin) become_heavy(now.writes);
  }
  void record(uint64_t burst_bytes) {
    if (burst_bytes >= kInFlightBytesMin) {
      credit_[kind_] = kRememberedBursts;
    } else if (credit_[kind_] != 0) {
      --credit_[kind_];
    }
  }
  // A mixed pipeline counts for both kinds, because either may begin the next burst.
  void become_heavy(bool writes) {
    heavy_ = true;
    credit_[kind_of(writes)] = kRememberedBursts;
    if (kind_ != kUnmeasured) credit_[kind_] = kRememberedBursts;
  }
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
  std::array<uint8_t, 2> credit_{};    // by Kind: how many further bursts are heavy
  Kind kind_ = kUnmeasured;            // of the current burst's first request
  bool heavy_ = false;
};

}  // namespace azimuth
