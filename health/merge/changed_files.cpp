#include "health/merge/changed_files.h"

#include <algorithm>
#include <utility>

#include "health/leadership/loaded_data.h"
#include "health/merge/command.h"

namespace azimuth::merge {
namespace {

constexpr std::string_view kChangedText = "changed\n";
// No command creates a key in fewer bytes of an AOF. A further pair of MSET takes 12.
constexpr std::uint64_t kKeyBytesMin = 10;

// Returns 0 if Redis may replace or shorten its AOF without being asked.
std::uint64_t settled_aof_bytes(const LocalRedis& redis, const InfoFields& info) {
  const bool may_shrink = redis.aof_pending || info.number("loading") != 0 ||
                          info.number("aof_rewrite_in_progress") != 0 ||
                          info.number("aof_rewrite_scheduled") != 0 ||
                          info.text("aof_last_write_status") == "err";
  return may_shrink ? 0 : info.number("aof_current_size");
}

}  // namespace

ChangedFiles::ChangedFiles(std::string_view saved) : changed_(saved == kChangedText) {
  Words words;
  if (saved.empty() || parse_command(saved, words) != saved.size()) return;
  RecordReader read(words);
  read(seen_.run_id, seen_.intact_run_id, seen_.keys, seen_.position, seen_.aof_bytes,
       seen_.checkpoint);
  is_saved_ = read.ok();
  if (!is_saved_) seen_ = {};
}

std::string ChangedFiles::record() const {
  if (changed_) return std::string(kChangedText);
  if (!is_saved_) return {};
  RecordWriter write;
  write(seen_.run_id, seen_.intact_run_id, seen_.keys, seen_.position, seen_.aof_bytes,
        seen_.checkpoint);
  return encode(write.record);
}

void ChangedFiles::on_redis(const GroupState& state, const LocalRedis& redis,
                            const InfoFields& info) {
  is_alive_ = redis.alive && redis.run_id == seen_.run_id;
  if (!redis.alive || info.text("run_id") != redis.run_id) return;
  if (redis.loading && !redis.only_prepares_aof) {
    // A full copy replaces the data and the files. A new process is judged once it has loaded.
    if (is_alive_) seen_ = {.run_id = redis.run_id};
    return;
  }
  if (!is_alive_) {
    changed_ = changed_ || differs(state, redis, info);
    seen_ = {.run_id = redis.run_id};
  }
  if (redis.done == OrderKind::kFollow || redis.done == OrderKind::kLead) changed_ = false;
  if (std::exchange(asked_, redis.asked.at) != redis.asked.at || !is_alive_) read_info(redis, info);
  seen_.intact_run_id = state.intact_run_id;
  seen_.position.epoch = state.accepted;
  const Position read = checkpoint_of(state, redis).value_or(Checkpoint{}).position;
  const Position written = redis.last_checkpoint != kNoLimit ? redis.last_checkpoint : Position{};
  seen_.checkpoint = std::max({seen_.checkpoint, read, written});
  is_alive_ = true;
  is_saved_ = false;
}

void ChangedFiles::read_info(const LocalRedis& redis, const InfoFields& info) {
  // Deletions that are still in Redis's buffer may never reach the file.
  seen_.keys = info.keys() + info.number("aof_buffer_length");
  seen_.position.offset = info.number("master_repl_offset");
  seen_.aof_bytes = settled_aof_bytes(redis, info);
}

void ChangedFiles::on_stop(const LocalRedis& redis, const InfoFields& info) {
  if (is_alive_ && info.text("run_id") == seen_.run_id) read_info(redis, info);
  is_saved_ = !seen_.run_id.empty();
}

bool ChangedFiles::has_seen_more_than(std::uint64_t bytes, const GroupState& state) const {
  return seen_.aof_bytes > bytes && !is_outdated(state);
}

// An earlier release leaves the record alone, and may have run the member in the meantime.
bool ChangedFiles::is_outdated(const GroupState& state) const {
  return !state.intact_run_id.empty() && state.intact_run_id != seen_.intact_run_id;
}

// Whether the data of a new process shows a change that neither a crash nor a restart can cause.
bool ChangedFiles::differs(const GroupState& state, const LocalRedis& redis,
                           const InfoFields& info) const {
  const LoadedData data = loaded_data(state, redis);
  if (seen_.run_id.empty() || is_outdated(state) || data.parked || redis.link_up) return false;

  const bool has_offset = data.source == LoadedData::Source::kSnapshot;
  const Position checkpoint = data.checkpoint.position;
  const bool is_older = has_offset ? data.offset < seen_.position.offset
                                   : checkpoint != Position{} && checkpoint < seen_.checkpoint;
  const std::uint64_t new_keys = info.keys() - std::min(info.keys(), seen_.keys);
  const std::uint64_t aof_bytes = has_offset ? 0 : info.number("aof_current_size");
  // Redis may have rewritten its AOF since the last poll. The file is then much smaller, but has a
  // later checkpoint, which no cut leaves.
  const bool is_later = checkpoint > std::max(seen_.position, seen_.checkpoint);
  if (is_later && aof_bytes < seen_.aof_bytes / 4 * 3) return false;
  // A rewrite of an idle Redis leaves the same data in a smaller file, and so does an init script
  // that makes the snapshot the AOF. Such a file has no commands, which Redis counts as changes.
  const bool is_snapshot_alone = info.text("rdb_changes_since_last_save") == "0";
  if (is_snapshot_alone && !is_older && new_keys == 0) return false;
  // Otherwise an AOF only grows, and each new key takes room in it.
  if (aof_bytes != 0 && seen_.aof_bytes != 0)
    return aof_bytes < seen_.aof_bytes + new_keys * kKeyBytesMin || (is_saved_ && is_older);
  // A snapshot is also older if Redis did not save at its end. It counts only if keys are back.
  return is_saved_ && is_older && new_keys != 0;
}

}  // namespace azimuth::merge
