// The first half of a merge: saves what the local Redis wrote beyond the fork in `data_dir`, after
// which that Redis may be overwritten. It needs no other node, and writes nothing to Redis.
#pragma once

#include <cstddef>
#include <filesystem>
#include <string>
#include <vector>

#include "health/merge/split.h"
#include "proxy/merge/progress.h"
#include "proxy/merge/redis.h"

namespace azimuth::merge {

struct FormerPrimary {
  Server server;       // fenced
  std::string run_id;  // of the process that `split` was found in
  Split split;
  // All its listeners wait for a quorum. Clients were then not told that a write of the tail
  // succeeded, and have repeated it, unless their session or their sidecar chose `async`.
  bool quorum_only = false;
  std::vector<EpochStart> history;  // its last epochs
  EpochStart successor;             // the epoch that it is about to follow
  Checkpoint checkpoint = {};       // the latest in its data, of the history that it led
  std::uint64_t last_seen = 0;      // the offset at which this node saw its stream end, or 0

  // Asks `redis`, a connection to it. Throws Failure unless that is still the same primary.
  Info verified_info(Redis& redis) const;
};

// Writes a tail file, unless there is one already or the tail holds no writes. If that can never
// succeed, it puts the tail's commands into the file of losers and logs why. Throws LastingFailure
// if it cannot do that either, and Failure if it is worth another attempt.
void save_tail(const FormerPrimary& loser, const std::filesystem::path& data_dir,
               Progress& progress);

// Logs that a tail will not be merged, and counts it. `kept`: where it is instead.
void report_failure(Progress& progress, const std::string& id, const std::string& why,
                    const std::string& kept);

inline constexpr std::size_t kSnapshotsKept = 3;

// Holds the id of a merge whose data an operator gives up.
inline constexpr const char* kDiscardName = "merge.discard";

// The last resort: writes all data to a snapshot (snapshot.cpp). Makes one attempt, or throws
// Failure. Then it reports that the merge has failed because of `why`. It does neither if the
// backlog shows that the primary lacks no write.
void keep_snapshot(const FormerPrimary& loser, const std::filesystem::path& data_dir,
                   const std::string& why, Progress& progress);

}  // namespace azimuth::merge
