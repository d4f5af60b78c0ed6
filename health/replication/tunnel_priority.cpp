#include "health/replication/tunnel_priority.h"

#include <algorithm>
#include <utility>

namespace azimuth {
namespace {

// How long no write is held once the priority is used up, so that the writers of all workers go on.
constexpr Duration kOpenLeast = milliseconds(10);

}  // namespace

void TunnelPriority::on_change(Instant now, std::uint64_t offset, std::uint64_t unread_bytes,
                               bool line_is_full) {
  const Duration passed = now - std::exchange(changed_, now);
  const std::uint64_t paid_bytes = (offset - std::exchange(offset_, offset)) / 4;
  for (std::uint64_t* owed : {&excused_bytes_, &tolerated_bytes_})
    *owed = std::min(*owed - std::min(*owed, paid_bytes), unread_bytes);
  if (full_ && passed > patience_) excused_bytes_ = tolerated_bytes_ = unread_bytes;
  if (full_) patience_ = std::max(patience_ - passed, Duration{});
  if (behind_ && !full_) patience_ = std::min(patience_ + passed, kTunnelPatienceMax);
  if (wants_hold_ && priority_.ms == 0 && now >= tolerates_from_) {
    tolerated_bytes_ = unread_bytes;
    tolerates_from_ = now + kTunnelToleranceGap;
  } else if (wants_hold_ && priority_.ms != 0 && !full_) {
    priority_ = std::max(priority_ - passed, Duration{});
    tolerates_from_ = later_of(tolerates_from_, now + kOpenLeast);
  }
  full_ = line_is_full;
  has_caught_up_ = has_caught_up_ || unread_bytes <= kTunnelBehindBytes;
  behind_ = has_caught_up_ && unread_bytes - excused_bytes_ > kTunnelBehindBytes;
  wants_hold_ = has_caught_up_ && unread_bytes - tolerated_bytes_ > kTunnelBehindBytes;
  if (!wants_hold_) priority_ = kTunnelPriorityMax;
}

Instant TunnelPriority::blames_worker_until() const {
  if (!has_caught_up_) return {};
  return changed_ + (full_ ? patience_ : kTunnelPriorityMax);
}

Instant TunnelPriority::holds_writes_until() const {
  return priority_.ms == 0 ? Instant{} : std::min(changed_ + priority_, blames_worker_until());
}

}  // namespace azimuth
