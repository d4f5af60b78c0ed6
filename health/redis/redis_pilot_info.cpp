// What the pilot derives from INFO: the AOF's state, writes that failed to apply, and the backlog.
#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "health/base/numbers.h"
#include "health/redis/parked.h"
#include "health/redis/redis_pilot_machine.h"

namespace azimuth {
namespace {

// After the load. An AOF that is still off then may stay so.
constexpr Duration kAofSwitchedOnWithin = seconds(3);

// A replica that is catching up is not used to measure the write rate, because it receives the
// missed writes faster than they were written. It counts as caught up once its link has been up for
// kCatchingUpFor, and its lag is within kAbreastSeconds of writes or kAbreastBytes.
constexpr Duration kCatchingUpFor = seconds(5);
constexpr double kAbreastSeconds = 2;
constexpr double kAbreastBytes = 1 * kMiB;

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

// --- the backlog: its measurements and its wanted size

bool RedisPilot::Machine::follows_steadily(Instant now) const {
  return link_up_since != kNever && now - link_up_since > kCatchingUpFor;
}

bool RedisPilot::Machine::is_behind() const {
  if (primary_replid != known.replid) return false;  // the offsets cannot be compared
  const double room = std::max(kAbreastBytes, kAbreastSeconds * writes.bytes_per_s());
  return static_cast<double>(facts.offset) + room < static_cast<double>(primary_offset);
}

// Sizes a replica's backlog too, since the replica may serve the others after the next failover.
void RedisPilot::Machine::size_backlog(Instant now) {
  const std::uint64_t size = extras.number("repl_backlog_size");
  if (size == 0) return;
  const bool steady = known.role == RedisRole::kMaster ? known.backlog_active
                                                       : follows_steadily(now) && !is_behind();
  if (steady) {
    writes.on_offset(now, known.replid, facts.offset);
  } else {
    writes.on_gap();
  }
  backlog.on_size(size, leading_number(known.version) >= 7);
  backlog.on_rate(now, writes.bytes_per_s(), known.memory_max);
  using Rule = PilotSettings::Rule;
  settings.need(kBacklogName, std::to_string(backlog.wanted()),
                backlog.shrinks() ? Rule::kAtMost : Rule::kAtLeast);
}

void RedisPilot::set_backlog(const BacklogRules& rules) {
  machine_->backlog.set_rules(rules);
  machine_->settings.need(Machine::kBacklogName, std::to_string(rules.least),
                          PilotSettings::Rule::kAtLeast);
}

void RedisPilot::stretch_backlog(bool wanted) { machine_->backlog.stretch(wanted); }

void RedisPilot::on_primary(std::string_view replid, std::uint64_t offset, const CopyNeeds& needs) {
  machine_->primary_needs = needs;
  machine_->primary_replid = replid;
  machine_->primary_offset = offset;
}

bool RedisPilot::abreast(Instant now) const {
  const Machine& m = *machine_;
  return m.primary_replid == m.known.replid && m.follows_steadily(now) && !m.is_behind();
}

RedisNumbers RedisPilot::numbers() const {
  const Machine& m = *machine_;
  RedisNumbers numbers;
  numbers.backlog_bytes = m.extras.number("repl_backlog_size");
  numbers.backlog_wanted = m.backlog.wanted();
  numbers.backlog_first = m.extras.number("repl_backlog_first_byte_offset");
  numbers.backlog_held = m.extras.number("repl_backlog_histlen");
  numbers.write_bytes_per_s = m.writes.bytes_per_s();
  // Cap used_memory_dataset, which wraps around when Redis overestimates its overhead.
  numbers.dataset_bytes =
      std::min(m.extras.number("used_memory_dataset"), m.extras.number("used_memory"));
  numbers.aof_bytes = m.facts.aof_bytes;
  numbers.aof_offset = m.extras.number("master_repl_offset");
  numbers.aof_base_bytes = m.facts.release.major > 6 ? m.extras.number("aof_base_size") : 0;
  numbers.expired = m.extras.number("expired_keys") != 0;
  if (const std::uint64_t to_save = m.extras.number("current_save_keys_total"); to_save != 0) {
    numbers.saved_share = static_cast<double>(m.extras.number("current_save_keys_processed")) /
                          static_cast<double>(to_save);
  }
  return numbers;
}

}  // namespace azimuth
