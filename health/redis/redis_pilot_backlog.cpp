// The backlog of the local Redis: what it is measured by, and what it is to be.
#include <algorithm>
#include <string>
#include <string_view>

#include "conf/limits.h"
#include "health/base/numbers.h"
#include "health/redis/redis_pilot.h"
#include "health/redis/redis_pilot_machine.h"

namespace azimuth {

namespace {

// A replica that has come back gets what it missed faster than it was written: for some seconds,
// and until it is no farther behind than what is written in this time, or this much.
constexpr Duration kCatchingUpFor = seconds(5);
constexpr double kAbreastSeconds = 2;
constexpr double kAbreastBytes = 1 * kMiB;

}  // namespace

bool RedisPilot::Machine::follows_steadily(Instant now) const {
  return link_up_since != kNever && now - link_up_since > kCatchingUpFor;
}

bool RedisPilot::Machine::is_behind() const {
  if (primary_replid != known.replid) return false;  // nothing is known of it
  const double room = std::max(kAbreastBytes, kAbreastSeconds * writes.bytes_per_s());
  return static_cast<double>(facts.offset) + room < static_cast<double>(primary_offset);
}

// The backlog of a replica, too: it may have to serve the others after the next failover.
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
  // The first wraps around where Redis overestimates its overhead.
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
