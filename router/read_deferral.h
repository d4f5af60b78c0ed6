// Decides when a connection's reads are deferred, so that the connection returns to its replica.
//
// Replies keep their order (I7), so a read normally follows the connection's outstanding requests
// to the primary. The next read follows that one, and a busy connection would never leave. A
// "deferred" read instead waits for the outstanding replies, and then goes to the replica. That
// pays unless a write arrives meanwhile, because the write takes the deferred reads to the primary.
//
// Here a "write" is any request that no replica may answer. A connection is "diverted" unless its
// last read with a free choice went to a replica that is nearer than the primary. Only speed
// depends on this class: a deferred read is routed like any other read. Pure.
#pragma once

#include <algorithm>
#include <cstdint>

namespace azimuth {

class ReadDeferral {
 public:
  // How often a diverted connection tries to return. Each failed attempt delays its reads.
  static constexpr std::uint8_t kRetryMs = 20;

  // Call for requests that are sent together. `only_reads` is false if one of them is a write.
  void on_sent(std::uint32_t requests, bool only_reads) {
    reads_since_write_ = static_cast<std::uint16_t>(
        only_reads ? std::min<std::uint32_t>(reads_since_write_ + requests, UINT16_MAX) : 0);
  }
  // Call whenever input arrives. `owed` is the number of the connection's outstanding replies.
  void on_input(std::uint32_t owed) {
    if (write_in_flight(owed)) {
      if (overlap_ != kOverlapMax) ++overlap_;
    } else if (overlap_ != 0) {
      overlap_ = std::max(overlap_ - 2, 0) & kOverlapMax;
    }
  }
  void on_local_read() { diverted_ = false; }
  // Call when a read is diverted, and for each attempt of a diverted connection to return.
  void divert(std::uint64_t now_ms) {
    diverted_ = true;
    diverted_ms_ = static_cast<std::uint8_t>(now_ms);
  }
  bool diverted() const { return diverted_; }

  // Whether reads that arrive now are worth deferring. `awaits_writes` is true if the connection's
  // reads wait until the replica has its writes. Otherwise they must follow a write in flight.
  bool pays(std::uint32_t owed, bool awaits_writes, std::uint64_t now_ms) const {
    if (overlap_ > kOverlapMax / 2) return false;
    if (write_in_flight(owed)) return awaits_writes && !diverted_;
    return !diverted_ || static_cast<std::uint8_t>(now_ms - diverted_ms_) >= kRetryMs;
  }

  // True while reads are deferred and the connection's further input is examined.
  bool active() const { return active_; }
  void set_active(bool active) { active_ = active; }

 private:
  static constexpr int kOverlapMax = 63;

  bool write_in_flight(std::uint32_t owed) const { return owed > reads_since_write_; }

  std::uint16_t reads_since_write_ = 0;
  std::uint8_t diverted_ms_ = 0;  // wraps, which delays an attempt by at most kRetryMs
  // Rises while over two thirds of the inputs find a write in flight, and falls otherwise. Above
  // that share, the next write tends to arrive before the deferred reads can leave.
  std::uint8_t overlap_ : 6 = 0;
  bool diverted_ : 1 = true;
  bool active_ : 1 = false;
};
static_assert(sizeof(ReadDeferral) == 4, "every idle client has one");

}  // namespace azimuth
