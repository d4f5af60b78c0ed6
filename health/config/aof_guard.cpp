#include "health/config/aof_guard.h"

#include <algorithm>

#include "health/leadership/loaded_data.h"

namespace azimuth::config {
namespace {

constexpr std::string_view kNotLoaded =
    " has started without its append-only file, which holds the writes up to that restart, perhaps "
    "as their only copy: run `redis-server --appendonly yes` in a copy of that Redis's `dir`, send "
    "SAVE, and pass the new dump.rdb to `azimuth restore`, which replaces the cluster's data. "
    "Azimuth keeps the file until you turn appendonly on at that Redis itself, or send CONFIG SET "
    "appendonly no to any node";
constexpr std::string_view kNotLoadedShown =
    " has started without its append-only file, which may hold writes that the cluster lacks: run "
    "`redis-server --appendonly yes` in a copy of that Redis's `dir` to see them. Once you have "
    "the "
    "copy, send CONFIG SET appendonly yes straight to that Redis, or CONFIG SET appendonly no to "
    "any node";
constexpr std::string_view kNotKept = " has no configuration file, so a restart undoes ";

// The guard's state is an entry of Memory, under a name that no release applies or reads. The entry
// exists while Redis has an AOF that a restart would not load. Its fields mean:
// - `filed` is Memory::kUnknown, which keeps the entry alive.
// - `seen` is the epoch whose primary has all writes of the AOF, or 0 if none is known to.
// - `kept` is true once Redis has restarted without the AOF.
// - `applied` is the record's version at that restart.
Name state_name() { return {Kind::kCommand, "AOF"}; }

bool is_yes(std::uint64_t hash) { return hash == hash_of("yes"); }

}  // namespace

bool includes(const GroupState& state, const LocalRedis& redis, const GroupView& view,
              Position end) {
  if (!redis.alive || redis.loading || redis.diverged) return false;
  const LoadedData data = loaded_data(state, redis);
  const Position at = data.position.value_or(data.checkpoint.position);
  if (at.epoch == end.epoch && at >= end) return true;
  const std::vector<Fork>& forks = history_of(state, redis);
  const auto fork = std::ranges::find(forks, end.epoch, &Fork::epoch);
  if (fork == forks.end()) return false;
  const bool is_current = (redis.done == OrderKind::kFollow || redis.done == OrderKind::kLead) &&
                          redis.done_epoch == view.epoch && redis.replid == view.replid;
  const bool only_switchovers = view.lossless_from != 0 && view.lossless_from <= end.epoch;
  if (is_current && (fork->replid == view.replid || only_switchovers)) return true;
  return data.position && at > end && std::none_of(fork + 1, forks.end(), [&](const Fork& later) {
           return later.epoch <= at.epoch && later.begin < end.offset;
         });
}

bool AofGuard::holds() const { return memory_.get(state_name()).kept; }

Position AofGuard::end() const {
  const std::uint64_t epoch = memory_.get(state_name()).seen;
  return std::min(file_end_, epoch != 0 ? Position{epoch, UINT64_MAX} : kNoLimit);
}

void AofGuard::on_data_end(std::string_view run_id, Position end) {
  if (run_id.empty() || run_id != memory_.run_id()) return;
  ended_run_id_ = run_id;
  data_end_ = end;
}

// The state is synced to disk, because it matters most after a power cut.
void AofGuard::remember(const Memory::Entry& entry) {
  if (entry == memory_.get(state_name())) return;
  memory_.set(state_name(), entry);
  memory_.sync_next_save();
}

void AofGuard::on_switching_on() {
  if (memory_.get(state_name()).filed == 0 && !is_yes(memory_.get(append_only()).filed))
    remember({.applied = {}, .filed = Memory::kUnknown});
}

void AofGuard::on_started_without() {
  const Memory::Entry state = memory_.get(state_name()), setting = memory_.get(append_only());
  // Release 0.5.0 kept no state for the guard, but its entry for the setting shows the same.
  const bool was_applied = setting.applied != RecordVersion{} && !setting.kept &&
                           is_yes(setting.seen) && !is_yes(setting.filed);
  if (state.kept || (state.filed == 0 && !was_applied)) return;
  file_end_ = ended_run_id_ == memory_.run_id() ? data_end_ : kNoLimit;
  remember({record_.version(), state.seen, Memory::kUnknown, true});
}

void AofGuard::update(bool appends, std::uint64_t epoch, bool in_sync) {
  const Memory::Entry state = memory_.get(state_name());
  if (appends && !is_yes(memory_.get(append_only()).filed)) {
    const bool covered = in_sync || (state.seen == epoch && !state.kept);
    return remember({{}, covered ? epoch : 0, Memory::kUnknown});
  }
  const Item* const item = record_.find(append_only());
  const bool given_up = item != nullptr && item->value == "no" && item->ordered > state.applied;
  if (appends || !state.kept || given_up) remember({});
}

std::string aof_not_loaded(const std::string& nodes) {
  return "the Redis of " + nodes + std::string(kNotLoaded);
}

std::string for_operators(std::string note) {
  if (note.ends_with(kNotLoaded))
    note.replace(note.size() - kNotLoaded.size(), kNotLoaded.size(), kNotLoadedShown);
  return note;
}

bool is_aof_not_loaded(std::string_view note) {
  return note.ends_with(kNotLoaded) || note.ends_with(kNotLoadedShown);
}

std::string appendonly_not_kept(const std::string& node, bool appends) {
  const std::string setting = appends ? "appendonly yes" : "appendonly no";
  return "the Redis of " + node + std::string(kNotKept) + setting +
         ": run it with the argument `--" + setting +
         "` (in the chart, set redis.appendonly=" + (appends ? "true)" : "false)");
}

bool is_appendonly_not_kept(std::string_view note) { return note.find(kNotKept) != note.npos; }

}  // namespace azimuth::config
