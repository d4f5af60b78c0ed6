#include "health/replication/tunnel_priority.h"

#include <algorithm>
#include <utility>

namespace azimuth {

void TunnelPriority::on_change(Instant now, std::uint64_t offset, std::uint64_t unread_bytes,
                               bool line_is_full) {
  const Duration passed = now - std::exchange(changed_, now);
  const std::uint64_t paid_bytes = (offset - std::exchange(offset_, offset)) / 4;
  excused_bytes_ = std::min(excused_bytes_ - std::min(excused_bytes_, paid_bytes), unread_bytes);
  if (full_ && passed > patience_) excused_bytes_ = unread_bytes;
  if (full_) patience_ = std::max(patience_ - passed, Duration{});
  if (behind_ && !full_) {
    patience_ = std::min(patience_ + passed, kTunnelPatienceMax);
    priority_ = std::max(priority_ - passed, Duration{});
  }
  full_ = line_is_full;
  has_caught_up_ = has_caught_up_ || unread_bytes <= kTunnelBehindBytes;
  behind_ = has_caught_up_ && unread_bytes - excused_bytes_ > kTunnelBehindBytes;
  if (!behind_) priority_ = kTunnelPriorityMax;
}

Instant TunnelPriority::blames_worker_until() const {
  if (!has_caught_up_) return {};
  return changed_ + (full_ ? patience_ : kTunnelPriorityMax);
}

Instant TunnelPriority::holds_writes_until() const {
  return priority_.ms == 0 ? Instant{} : std::min(changed_ + priority_, blames_worker_until());
}

}  // namespace azimuth
