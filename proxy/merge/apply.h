// The second half of a merge: writes a saved tail to the primary, and removes its file once no
// failover can lose the result. It may be interrupted anywhere and run again.
#pragma once

#include <cstddef>
#include <filesystem>
#include <string>
#include <vector>

#include "health/leadership/group_state.h"
#include "proxy/merge/progress.h"
#include "proxy/merge/redis.h"

namespace azimuth::merge {

struct Primary {
  Server server;
  std::vector<Fork> forks;                // its history; the last one is its own
  std::size_t replicas = 0;               // that must hold a write besides it, for a quorum
  std::vector<std::string> keys = {"*"};  // that may be merged into it: the setting merge.keys
};

// If the tail can never be merged, or `last_attempt` fails, its values go to the file of losers and
// the log says why. Throws Failure, and keeps the file, if it is worth another attempt. The file
// also stays if no quorum has the result after a minute; the next call waits again.
void apply_tail(const std::filesystem::path& file, const Primary& primary, bool last_attempt,
                Progress& progress);

}  // namespace azimuth::merge
