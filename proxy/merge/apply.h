// The second half of a merge: writes a saved tail (a former primary's unreplicated writes) to the
// primary. The tail's file is removed once no failover can lose the result. This step may be
// interrupted anywhere and run again.
#pragma once

#include <cstddef>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "health/leadership/group_state.h"
#include "proxy/merge/progress.h"
#include "proxy/merge/redis.h"

namespace azimuth::merge {

struct Primary {
  Server server;
  std::vector<Fork> forks;   // the primary's history, ending with its own epoch
  std::size_t replicas = 0;  // how many replicas must also hold a write, for a quorum
  // The patterns of the keys to merge (merged_keys() in conf/settings.h). If unset, no key is
  // written, and each write goes to the conflict log as `unmerged` (I20).
  std::optional<std::vector<std::string>> keys = {};
};

// Merges the tail in `file` into `primary`. If an attempt fails and a retry may help, throws
// Failure and keeps the file. If no retry can help, or `last_attempt` is set, writes the remaining
// values to the conflict log instead and logs the reason. After merging, waits up to a minute for a
// quorum to hold the result. On a timeout the file is kept, and the next call waits again.
void apply_tail(const std::filesystem::path& file, const Primary& primary, bool last_attempt,
                Progress& progress);

}  // namespace azimuth::merge
