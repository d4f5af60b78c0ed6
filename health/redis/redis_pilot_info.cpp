// What the pilot derives from INFO about the AOF, and about writes that Redis has failed to apply.
#include <algorithm>
#include <utility>

#include "health/redis/parked.h"
#include "health/redis/redis_pilot_machine.h"

namespace azimuth {
namespace {

// After the load. An AOF that is still off then may stay so.
constexpr Duration kAofSwitchedOnWithin = seconds(3);

}  // namespace

bool RedisPilot::Machine::parked() const {
  return known.role == RedisRole::kReplica &&
         known.master_host + ":" + std::to_string(known.master_port) == kParkedPrimary;
}

// Its AOF is about to be switched on. Meanwhile Redis follows nobody, so the file lacks nothing.
bool RedisPilot::Machine::awaits_aof() const {
  return parked() && aof.mark() && extras.number("aof_enabled") == 0 &&
         round_asked < unserved_at + kAofSwitchedOnWithin;
}

// Redis appends nothing until its first rewrite has ended, so it is not to be elected before. It
// may follow, as after a full copy. A rewrite that fails must not keep it out for ever.
bool RedisPilot::Machine::prepares_aof() const {
  return awaits_aof() || (parked() && extras.number("aof_rewrite_in_progress") != 0 &&
                          extras.text("aof_last_bgrewrite_status") == "ok");
}

AofState RedisPilot::Machine::aof_state() const {
  if (awaits_aof()) return AofState::kUncertain;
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

void RedisPilot::Machine::watch_divergence(Instant now, LocalRedis& next) {
  divergence.observe(extras, next.done == OrderKind::kLead);
  next.diverged = divergence.found();
  if (!next.diverged || facts.diverged) return;
  emit("redis_diverged", "it " + std::string(kDivergedText) + "; its log names the command",
       LogLevel::kError);
  if (now > copy_at + kCopyPauseMax) copy_pauses.reset();
  copy_at = now + copy_pauses.next(next.offset);
}

void RedisPilot::set_divergence(std::string_view saved) {
  machine_->divergence = Divergence(saved);
}

const std::string& RedisPilot::divergence() const { return machine_->divergence.to_save(); }

}  // namespace azimuth
