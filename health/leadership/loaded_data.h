// What a member's Redis holds, above all after a restart. Elections, resuming and the saving of
// unshared writes read this value instead of Redis's raw replication ids and persistence. "What a
// restarted Redis holds" in README.md has the table of cases. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "health/leadership/group_state.h"
#include "health/redis/local_redis.h"

namespace azimuth {

// Describes the data in terms of one fork table. It is final only once Redis has finished loading.
struct LoadedData {
  // Redis does not say which file it has loaded, so the source is told by its replication ids.
  enum class Source : std::uint8_t {
    kProcess,   // Redis has led or replicated under an id that the table lists
    kSnapshot,  // a file with an id and an offset; a promoted replica looks the same
    kLog,       // a file without them: an AOF, or a snapshot of Redis 6
    kUnknown,   // Redis has data, but neither an id nor its persistence accounts for that
    kNothing,   // there is no sign that Redis has ever held anything
  };
  // The log that Redis keeps now. A parked Redis may keep one although its source is a snapshot.
  enum class Log : std::uint8_t { kNone, kBlank, kFilled };

  // --- the source ---

  Source source = Source::kNothing;
  Log log = Log::kNone;
  bool from_aof = false;      // the source is kLog, and no snapshot of Redis 6
  bool parked = false;        // Redis has been the replica of nobody since its start (parked.h)
  bool same_process = false;  // Redis is the process that GroupState::intact_run_id names

  // --- the history ---

  // Where the data left the replication stream. The table need not list this id. If Redis has only
  // an id that it has made up itself, they are empty and 0.
  std::string replid;
  std::uint64_t offset = 0;
  std::optional<Position> position;  // the same place with its epoch, if the table lists `replid`
  bool written = false;  // Redis may have been written since, if only by the expiry of a key

  // --- the bounds, which count if there is no position ---

  Checkpoint checkpoint;  // the data reaches at least this far; {} if it has none that counts
  // Checkpoints have been written ever since `checkpoint`. So the data ends before the next one,
  // and has no later `quorum` write. Otherwise any number of writes may follow.
  bool fresh = false;

  // Whether Redis has restarted and not synced since, so that it has only the data from its disk.
  bool restarted() const { return !same_process && source != Source::kProcess; }
};

// Describes the data by the member's own fork table (history_of()). Any checkpoint of this cluster
// counts (checkpoint_of()), because that table may have been replaced since the file was written.
LoadedData loaded_data(const GroupState& state, const LocalRedis& redis);
// Describes the data by `table`. A checkpoint counts only if `table` lists its replication id,
// since it may otherwise have come with a restored backup.
LoadedData loaded_data(const GroupState& state, const LocalRedis& redis,
                       const std::vector<Fork>& table);

}  // namespace azimuth
