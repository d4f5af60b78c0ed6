// The AOF mark that the pilot derives from INFO.
#include <utility>

#include "health/redis/redis_pilot_machine.h"

namespace azimuth {

AofState RedisPilot::Machine::aof_state() const {
  if (extras.number("aof_enabled") == 0) return AofState::kOff;
  const bool rewrites =
      extras.number("aof_rewrite_in_progress") != 0 || extras.number("aof_rewrite_scheduled") != 0;
  return rewrites || known.append_failed ? AofState::kUncertain : AofState::kCurrent;
}

void RedisPilot::set_aof_mark(std::optional<AofMark> saved) {
  machine_->aof = AofTracker(std::move(saved));
}

const std::optional<AofMark>& RedisPilot::aof_mark() const { return machine_->aof.mark(); }

}  // namespace azimuth
