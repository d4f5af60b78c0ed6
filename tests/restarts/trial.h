// One run of a procedure, with restarts at given steps. Runs are deterministic: two runs of a scene
// take the same steps up to the first restart in which they differ.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "tests/restarts/procedures.h"

namespace azimuth::restarts {

struct Cluster {
  Words voters;  // sorted
  // If true, election results are announced as in release 0.4.0, without Elected::boot.
  bool has_old_coordinator = false;
};

struct Scene {
  Cluster cluster;
  const NamedProcedure* procedure = nullptr;
  std::string slow;  // a voter whose messages and replication are late; empty for none
};

// What a process finds on its disk when it starts again.
enum class Finds : std::uint8_t {
  kNoRestart,
  kItsData,
  kOlderData,  // The files date from before the procedure, and lack the last acknowledged write.
  kNothing,
};

// What happens to one node, and to the Redis beside it.
struct Restart {
  Finds node, redis;
};

// A step, counted from the start of the procedure, and a node that can restart there.
struct Opening {
  std::size_t step = 0;
  std::string node;
  bool has_redis = false;  // whether the node's Redis runs
  // Whether the node itself takes this step, and the step is a save or a message of a ballot.
  bool is_decisive = false;
};

struct Injection {
  Opening at;
  Restart restart;
};

// Plays `scene` with `injections`, which must be in the order of their steps. Fails the test if an
// invariant breaks, or if the cluster does not recover. Returns the openings behind the last
// injection.
std::vector<Opening> play(const Scene& scene, const std::vector<Injection>& injections);

}  // namespace azimuth::restarts
