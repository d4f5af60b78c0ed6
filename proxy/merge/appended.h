// Reads a former primary's unreplicated writes (its tail) from the end of its append-only file.
#pragma once

#include <optional>
#include <string>

#include "health/merge/aof_tail.h"
#include "proxy/merge/redis.h"
#include "proxy/merge/save.h"

namespace azimuth::merge {

struct AofFinding {
  // Nothing if Redis has not restarted from such a file, or if the file cannot tell.
  std::optional<AofTail> tail = {};
  // A clause without keys that says why `tail` is missing, is doubtful, rests on offsets, or may
  // pass expiries off as lost writes. Empty otherwise, and if Redis is still the process that was
  // the primary.
  std::string why = {};
};

// `redis` is connected to the local Redis, and `info` is its INFO. Throws Failure if a Redis does
// not answer.
AofFinding read_aof_tail(const FormerPrimary& loser, Redis& redis, const Info& info);

// Describes the end of the data that the Redis process `run_id` has loaded from its AOF, whose last
// checkpoint is `checkpoint`. Returns nothing if the last 16 MiB of the file cannot tell, or if
// that Redis may have taken writes since. Throws Failure if it does not answer.
std::optional<SharedEnd> read_loaded_end(const Server& server, const std::string& run_id,
                                         const Checkpoint& checkpoint);

// Returns bytes that include all that `redis` has appended between two INFO replies, or nothing if
// the file lacks some of that.
std::optional<std::string> appended_between(Redis& redis, const Info& before, const Info& now);
// Whether a result of appended_between() may hold a deletion of `key`.
bool may_delete(const std::optional<std::string>& appended, const std::string& key);

// Whether the file's deletions may be evictions. A restart resets Redis's count of those, so only
// the use of memory in `info` can tell.
bool may_have_evicted(const Info& info);

}  // namespace azimuth::merge
