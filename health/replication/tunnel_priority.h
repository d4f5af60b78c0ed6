// Decides whether one tunnel at the primary's node goes before bulk writes (README.md, "Replication
// goes first"). The tunnel is *behind* while the primary's Redis holds more than kTunnelBehindBytes
// that the tunnel has not read. If its line has room, only azimuth's worker keeps those bytes back.
//
// Two allowances bound what a tunnel can cost the writers:
//   - Its *patience* shrinks while the line is full, and grows while it is behind with room. So a
//     short stall is bridged. After a longer one the backlog is the replica's, and is *excused*: it
//     does not count, and a quarter of what the tunnel reads goes to pay it off (I17).
//   - Its *priority* shrinks while it holds writes with room, and is restored when it need not hold
//     them. Soon after it is used up, the backlog is *tolerated*: it stays the worker's doing, but
//     is paid off like an excused one. That happens at most once in kTunnelToleranceGap, since the
//     writers that never wait may be outrunning the tunnel. Without priority it holds no write.
// Nothing counts before the tunnel has caught up once, so a copy holds no write (I14).
//
// Pure; one for each tunnel.
#pragma once

#include <cstdint>

#include "conf/instant.h"
#include "conf/limits.h"

namespace azimuth {

inline constexpr std::uint64_t kTunnelBehindBytes = 512 * kKiB;
inline constexpr Duration kTunnelPatienceMax = milliseconds(50);
inline constexpr Duration kTunnelPriorityMax = milliseconds(500);
inline constexpr Duration kTunnelToleranceGap = seconds(5);

class TunnelPriority {
 public:
  // Call when the tunnel has read from Redis, and when its line fills up or has room again.
  // `offset` is how far it has read, and Redis has written `unread_bytes` beyond that.
  void on_change(Instant now, std::uint64_t offset, std::uint64_t unread_bytes, bool line_is_full);

  // The offsets from which the backlog is the worker's doing, and from which it holds writes.
  std::uint64_t excused_offset() const { return offset_ + excused_bytes_; }
  std::uint64_t tolerated_offset() const { return offset_ + tolerated_bytes_; }
  bool is_behind() const { return behind_; }
  // Unless something changes, a backlog until this time is the worker's doing, not the replica's.
  Instant blames_worker_until() const;
  // Unless something changes, a backlog until this time holds bulk writes.
  Instant holds_writes_until() const;

 private:
  Instant changed_{}, tolerates_from_{};
  std::uint64_t offset_ = 0, excused_bytes_ = 0;
  std::uint64_t tolerated_bytes_ = 0;  // includes the excused ones
  Duration patience_ = kTunnelPatienceMax, priority_{};
  bool wants_hold_ = false;  // it is behind by more than is tolerated
  bool behind_ = false, full_ = false, has_caught_up_ = false;
};

}  // namespace azimuth
