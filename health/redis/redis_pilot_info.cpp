// The AOF mark that the pilot derives from INFO.
#include <algorithm>
#include <utility>

#include "health/redis/redis_pilot_machine.h"

namespace azimuth {

AofState RedisPilot::Machine::aof_state() const {
  if (extras.number("aof_enabled") == 0) return AofState::kOff;
  const bool rewrites =
      extras.number("aof_rewrite_in_progress") != 0 || extras.number("aof_rewrite_scheduled") != 0;
  if (rewrites || known.append_failed) return AofState::kUncertain;
  // A new file is the snapshot of an empty data set, with no command behind it.
  constexpr std::uint64_t kEmptySnapshotBytesMax = 256;
  const std::uint64_t blank = std::min(extras.number("aof_base_size"), kEmptySnapshotBytesMax);
  return extras.number("aof_current_size") <= blank ? AofState::kBlank : AofState::kCurrent;
}

void RedisPilot::set_aof_mark(std::optional<AofMark> saved) {
  machine_->aof = AofTracker(std::move(saved));
}

const std::optional<AofMark>& RedisPilot::aof_mark() const { return machine_->aof.mark(); }

}  // namespace azimuth
