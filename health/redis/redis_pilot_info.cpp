// What RedisPilot derives from INFO: the AOF's state, failed writes, and the backlog's size.
#include <algorithm>

#include "conf/limits.h"
#include "health/base/numbers.h"
#include "health/redis/parked.h"
#include "health/redis/redis_pilot.h"

namespace azimuth {
namespace {

// After the load. An AOF that is still off then may stay so.
constexpr Duration kAofSwitchedOnWithin = seconds(3);

// A replica that is catching up receives writes faster than clients made them. So its write rate
// is measured only when both of these hold:
// - Its link has been up for kCatchingUpFor.
// - It is abreast of the primary: it lags by at most kAbreastBytes or kAbreastSeconds of writes.
constexpr Duration kCatchingUpFor = seconds(5);
constexpr double kAbreastSeconds = 2;
constexpr double kAbreastBytes = 1 * kMiB;

}  // namespace

bool RedisPilot::parked() const {
  return known_.role == RedisRole::kReplica &&
         known_.master_host + ":" + std::to_string(known_.master_port) == kParkedPrimary;
}

// Its AOF is about to be switched on. Meanwhile Redis follows nobody, so the file lacks nothing.
bool RedisPilot::awaits_aof() const {
  return parked() && aof_.mark() && extras_.number("aof_enabled") == 0 &&
         round_asked_ < unserved_at_ + kAofSwitchedOnWithin;
}

// Redis appends nothing until its first rewrite has ended, so it is not to be elected before. It
// may follow, as after a full copy. A rewrite that fails must not keep it out for ever.
bool RedisPilot::prepares_aof() const {
  return awaits_aof() || (parked() && extras_.number("aof_rewrite_in_progress") != 0 &&
                          extras_.text("aof_last_bgrewrite_status") == "ok");
}

AofState RedisPilot::aof_state() const {
  if (awaits_aof()) return AofState::kUncertain;
  if (extras_.number("aof_enabled") == 0) return AofState::kOff;
  const bool rewrites = extras_.number("aof_rewrite_in_progress") != 0 ||
                        extras_.number("aof_rewrite_scheduled") != 0;
  if (rewrites || known_.append_failed) return AofState::kUncertain;
  // A new file is the snapshot of an empty data set, with no command behind it.
  constexpr std::uint64_t kEmptySnapshotBytesMax = 256;
  const std::uint64_t blank = std::min(extras_.number("aof_base_size"), kEmptySnapshotBytesMax);
  return extras_.number("aof_current_size") <= blank ? AofState::kBlank : AofState::kCurrent;
}

void RedisPilot::watch_divergence(Instant now, LocalRedis& next) {
  divergence_.observe(extras_, next.done == OrderKind::kLead);
  next.diverged = divergence_.found();
  if (!next.diverged || facts_.diverged) return;
  emit("redis_diverged", "it " + std::string(kDivergedText) + "; its log names the command",
       LogLevel::kError);
  if (now > copy_at_ + kCopyPauseMax) copy_pauses_.reset();
  copy_at_ = now + copy_pauses_.next(next.offset);
}

// --- the backlog: its measurements and its wanted size

bool RedisPilot::follows_steadily(Instant now) const {
  return link_up_since_ != kNever && now - link_up_since_ > kCatchingUpFor;
}

bool RedisPilot::is_behind() const {
  if (primary_replid_ != known_.replid) return false;  // offsets of two replids are not comparable
  const double room = std::max(kAbreastBytes, kAbreastSeconds * writes_.bytes_per_s());
  return static_cast<double>(facts_.offset) + room < static_cast<double>(primary_offset_);
}

// Sizes the backlog to fit the write rate. A replica does so too, as it may become the primary.
void RedisPilot::size_backlog(Instant now) {
  const std::uint64_t size = extras_.number("repl_backlog_size");
  if (size == 0) return;
  const bool steady = known_.role == RedisRole::kMaster ? known_.backlog_active
                                                        : follows_steadily(now) && !is_behind();
  if (steady) {
    writes_.on_offset(now, known_.replid, facts_.offset);
  } else {
    writes_.on_gap();
  }
  backlog_.on_size(size, leading_number(known_.version) >= 7);
  backlog_.on_rate(now, writes_.bytes_per_s(), known_.memory_max);
  using Rule = PilotSettings::Rule;
  settings_.need(kBacklogName, std::to_string(backlog_.wanted()),
                 backlog_.shrinks() ? Rule::kAtMost : Rule::kAtLeast);
}

void RedisPilot::set_backlog(const BacklogRules& rules) {
  backlog_.set_rules(rules);
  settings_.need(kBacklogName, std::to_string(rules.least), PilotSettings::Rule::kAtLeast);
}

void RedisPilot::on_primary(std::string_view replid, std::uint64_t offset, const CopyNeeds& needs) {
  primary_needs_ = needs;
  primary_replid_ = replid;
  primary_offset_ = offset;
}

bool RedisPilot::abreast(Instant now) const {
  return primary_replid_ == known_.replid && follows_steadily(now) && !is_behind();
}

RedisNumbers RedisPilot::numbers() const {
  RedisNumbers numbers;
  numbers.backlog_bytes = extras_.number("repl_backlog_size");
  numbers.backlog_wanted = backlog_.wanted();
  numbers.backlog_first = extras_.number("repl_backlog_first_byte_offset");
  numbers.backlog_held = extras_.number("repl_backlog_histlen");
  numbers.write_bytes_per_s = writes_.bytes_per_s();
  // Redis computes used_memory_dataset as used_memory minus overhead, which can underflow. Cap it.
  numbers.dataset_bytes =
      std::min(extras_.number("used_memory_dataset"), extras_.number("used_memory"));
  numbers.aof_bytes = facts_.aof_bytes;
  numbers.aof_offset = extras_.number("master_repl_offset");
  numbers.aof_base_bytes = facts_.release.major > 6 ? extras_.number("aof_base_size") : 0;
  numbers.expired = extras_.number("expired_keys") != 0;
  if (const std::uint64_t to_save = extras_.number("current_save_keys_total"); to_save != 0) {
    numbers.saved_share = static_cast<double>(extras_.number("current_save_keys_processed")) /
                          static_cast<double>(to_save);
  }
  return numbers;
}

}  // namespace azimuth
