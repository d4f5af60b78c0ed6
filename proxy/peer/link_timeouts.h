// The timeouts of one link: its handshake, its heartbeat, and the end of an unused link.
//
// Invariant: a peer's silence only counts while the link has streams, since a link without streams
// sends no pings. Pure: the link reports what happens, and asks at each tick what is due.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include "conf/limits.h"

namespace azimuth {

class LinkTimeouts {
 public:
  enum class Due : std::uint8_t { kNothing, kPing, kCloseSilent, kCloseIdle };

  // `opener`: this side made the link. It closes an idle link; the other side waits twice as long.
  void start(bool opener, std::uint64_t now_ms) {
    handshake_deadline_ms_ = now_ms + (opener ? kLinkMakeMsMax : kLinkAcceptMsMax);
    idle_ms_max_ = opener ? kLinkIdleMsMax : kLinkIdleMsMax * 2;
    heard_ms_ = used_ms_ = now_ms;
  }
  void on_bytes(std::uint64_t now_ms) {
    ever_heard_ = true;
    quiet_ = false;
    heard_ms_ = now_ms;
  }
  // This process stood still, so the time since the last bytes says nothing about the peer.
  void excuse_silence(std::uint64_t now_ms) { heard_ms_ = now_ms; }
  // A link without streams gets one. Opening streams again and again does not restart the count.
  void on_first_stream(std::uint64_t now_ms) {
    if (asked_ms_ <= heard_ms_) asked_ms_ = now_ms;
  }
  void on_stream_closed(std::uint64_t now_ms) { used_ms_ = now_ms; }

  // For a link that is up.
  Due on_tick(std::uint64_t now_ms, bool has_streams) {
    if (!has_streams) return now_ms - used_ms_ >= idle_ms_max_ ? Due::kCloseIdle : Due::kNothing;
    used_ms_ = now_ms;
    const std::uint64_t silent_ms = now_ms - std::max(heard_ms_, asked_ms_);
    if (silent_ms >= kLinkSilentMsMax) return Due::kCloseSilent;
    if (silent_ms < kLinkPingMs || now_ms - pinged_ms_ < kLinkPingMs) return Due::kNothing;
    pinged_ms_ = now_ms;
    return Due::kPing;
  }

  bool handshake_overdue(std::uint64_t now_ms) const { return now_ms >= handshake_deadline_ms_; }
  bool ever_heard() const { return ever_heard_; }
  // True once for each pause in the peer's bytes: the time to free buffers. The pause is shorter
  // than that between two pings, so that streams that only wait do not keep the buffers.
  bool fell_quiet(std::uint64_t now_ms) {
    return now_ms - heard_ms_ >= kLinkPingMs / 2 && !std::exchange(quiet_, true);
  }

 private:
  std::uint64_t handshake_deadline_ms_ = 0;
  std::uint64_t heard_ms_ = 0;
  std::uint64_t asked_ms_ = 0;  // when the first stream was opened since the peer was last heard
  std::uint64_t pinged_ms_ = 0;
  std::uint64_t used_ms_ = 0;  // when the link last had a stream
  std::uint32_t idle_ms_max_ = 0;
  bool ever_heard_ = false;
  bool quiet_ = false;
};

}  // namespace azimuth
