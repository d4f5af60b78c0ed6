// Decides whether one tunnel at the primary's node goes before bulk writes (README.md, "Replication
// goes first"). The tunnel is *behind* while the primary's Redis holds more than kTunnelBehindBytes
// that the tunnel has not read. If its line has room, only azimuth's worker keeps those bytes back.
//
// Two allowances bound what a tunnel can cost the writers. Both are spent only while it is behind:
//   - Its *patience* shrinks while the line is full, and grows while the line has room. So a short
//     stall of a fast replica is bridged, and a slow replica has no patience.
//   - Its *priority* shrinks while the line has room, and is restored when the tunnel has caught
//     up. It starts at zero, so a copy or a catch-up holds no write (I14).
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

class TunnelPriority {
 public:
  // Call when the tunnel has read from Redis, and when its line fills up or has room again.
  // `unread_bytes` is the primary's replication offset minus the tunnel's.
  void on_change(Instant now, std::uint64_t unread_bytes, bool line_is_full);

  bool is_behind() const { return behind_; }
  // Unless something changes, a backlog until this time is the worker's doing, not the replica's.
  Instant blames_worker_until() const;
  // Unless something changes, a backlog until this time holds bulk writes.
  Instant holds_writes_until() const;

 private:
  Instant changed_{};
  Duration patience_{}, priority_{};
  bool behind_ = false, full_ = false, has_caught_up_ = false;
};

}  // namespace azimuth
