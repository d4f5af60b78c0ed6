// One simulation from its seed to its verdict. Owned by whoever calls.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "tests/sim/modes/mode.h"
#include "tests/sim/world.h"

namespace azimuth::sim {

struct RunOptions {
  std::uint64_t seed = 1;
  Mode mode = Mode::kCluster;
  unsigned nodes = 0;  // 0: as the seed will have it
  const Scenario* scenario = nullptr;
  bool verbose = false;
  bool stateful = false;  // most sessions are those of traffic/stateful_session.h
};

struct RunResult {
  std::optional<Failure> failure;
  std::string plan;
  std::uint64_t fingerprint = 0, events = 0;
  std::uint64_t elections = 0, acked = 0, quorum_acked = 0, full_syncs = 0;
  std::uint64_t reads = 0, replica_reads = 0, fresh_reads = 0, cuts = 0;
  std::uint64_t changed_values = 0, inherited_quorum = 0;  // changes with an OK; writes, by I21
  // Sessions, that something is lost; and reads that went back with nobody told.
  std::uint64_t told = 0, told_in_vain = 0, lost_reads = 0;
  bool lost_region = false;  // the survivors went on in a new era
  bool forced = false;       // an operator was needed, and that was right
  bool lost_all = false;     // quorum writes all of whose holders lost their memory
  StartCounts starts;
  Checker::ForgivenLosses losses;
  OutcomeJudge::Claims claims;
  AofJudge::Returns aof_returns;
  bool majority_forgot = false;  // a majority of the voters lost its state
  bool unrecovered = false;      // the cluster stayed down, or an operator had to reset nodes
  bool went_back = false;        // to data with writes that a failover had lost
  bool judged_order = false;     // I20, since nothing was to be merged
  bool i4_unchecked = false, i12_unchecked = false;  // from some moment on
};

// The figures that runs of all modes have.
RunResult result_of(const Simulation& simulation);

RunResult run(const RunOptions& options);

}  // namespace azimuth::sim
