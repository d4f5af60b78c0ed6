// What the pilot reads from INFO beyond RedisState, and the AOF mark that it derives from that.
#include <utility>

#include "health/info_fields.h"
#include "health/numbers.h"
#include "health/redis_pilot_machine.h"

namespace azimuth {

RedisExtras read_extras(std::string_view info) {
  RedisExtras extras;
  each_info_field(info, [&](std::string_view key, std::string_view value) {
    if (key == "number_of_functions") {
      extras.functions = leading_number(value);
    } else if (key == "min_slaves_good_slaves") {
      extras.good_replicas = static_cast<std::uint32_t>(leading_number(value));
    } else if (key == "rdb_changes_since_last_save") {
      extras.written |= value != "0";
    } else if (key == "rdb_last_bgsave_time_sec") {
      extras.written |= value != "-1";
    } else if (key == "repl_backlog_size") {
      extras.backlog_bytes = leading_number(value);
    } else if (key == "repl_backlog_first_byte_offset") {
      extras.backlog_first = leading_number(value);
    } else if (key == "repl_backlog_histlen") {
      extras.backlog_held = leading_number(value);
    } else if (key == "used_memory_dataset") {
      extras.dataset_bytes = leading_number(value);
    } else if (key == "maxmemory") {
      extras.maxmemory = leading_number(value);
    } else if (key == "current_save_keys_processed") {
      extras.keys_saved = leading_number(value);
    } else if (key == "current_save_keys_total") {
      extras.keys_to_save = leading_number(value);
    } else if (key == "aof_enabled") {
      extras.appends = leading_number(value) != 0;
    } else if (key == "aof_rewrite_in_progress" || key == "aof_rewrite_scheduled") {
      extras.rewrites |= leading_number(value) != 0;
    } else if (key == "master_repl_offset") {
      extras.own_offset = leading_number(value);
    } else if (key.starts_with("db") && value.starts_with("keys=")) {
      extras.keys += leading_number(value.substr(5));
    }
  });
  return extras;
}

AofState RedisPilot::Machine::aof_state() const {
  if (!extras.appends.value_or(false)) return AofState::kOff;
  return extras.rewrites || known.append_failed ? AofState::kUncertain : AofState::kCurrent;
}

void RedisPilot::set_aof_mark(std::optional<AofMark> saved) {
  machine_->aof = AofTracker(std::move(saved));
}

const std::optional<AofMark>& RedisPilot::aof_mark() const { return machine_->aof.mark(); }

}  // namespace azimuth
