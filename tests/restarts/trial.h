// Plays one run of a procedure, and injects restarts at given steps. Runs are deterministic: two
// runs of the same Scene take identical steps until one of them injects a restart that the other
// does not.
// A procedure is a scripted event such as a failover (procedures.h). A step is a point at which a
// node saves its state, or sends or receives a message.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "tests/restarts/procedures.h"

namespace azimuth::restarts {

struct Cluster {
  Words voters;  // the voters' node ids, in sorted order
  // If true, election results are announced as in release 0.4.0. They then lack Elected::boot,
  // which identifies the process of the elected node.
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
  // The files are an old copy, which lacks the last write acknowledged before the procedure.
  kOlderData,
  kNothing,
};

// Says whether a node and its Redis restart, and which data each of them then finds on disk.
struct Restart {
  Finds node, redis;
};

// An opportunity to inject a restart. It consists of a step, counted from the start of the
// procedure, and a node that can be restarted at that step.
struct Opening {
  std::size_t step = 0;
  std::string node;
  bool has_redis = false;  // whether the node's Redis runs
  // True if, in this step, `node` itself saves its state, or sends or receives an election message.
  // The search for pairs of restarts tries only these steps, to limit the number of runs.
  bool is_decisive = false;
};

struct Injection {
  Opening at;
  Restart restart;
};

// Plays `scene` with `injections`, which must be in the order of their steps. Fails the test if an
// invariant breaks, or if the cluster does not recover. Returns the opportunities for a further
// restart that come after the last injected one.
std::vector<Opening> play(const Scene& scene, const std::vector<Injection>& injections);

}  // namespace azimuth::restarts
