// Tells which writes each member holds in memory or on disk.
//
// Invariant: the answers come from the actual data, never from a node's reports. Owned by the
// checker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "conf/position.h"
#include "tests/sim/fake_redis.h"

namespace azimuth::sim {

class World;

class TrueHoldings {
 public:
  explicit TrueHoldings(const World& world) : world_(world) {}

  // Records the replication id of a leader that has become ready.
  void on_lineage(const std::string& replid) { lineages_.insert(replid); }
  void on_executed(WriteId id, Position end);
  // Call when the write is acknowledged with `quorum`, or shown by a `strong` read.
  void on_safe(WriteId id);

  bool is_lineage(const std::string& replid) const { return lineages_.contains(replid); }
  // Returns whether the machine's Redis is running, and its current or previous replication id has
  // belonged to a leader. If so, its replication offset tells where its data stands in the
  // cluster's history.
  bool is_placed(std::size_t machine) const;
  // Whether the machine's Redis has the write, or would load it at its next start.
  bool keeps(std::size_t machine, WriteId id) const;
  // Returns whether the machine has the write (see keeps()), and could prove that with a
  // replication offset or a checkpoint.
  bool shows(std::size_t machine, WriteId id) const;
  // Returns whether the machine has the write, although no election protocol could find that out.
  // That happens in two cases:
  // - Redis's AOF or RDB file has the write, but lacks the checkpoint that followed the write.
  // - The data set is empty, and Redis's file looks like a newly created one.
  bool hides(std::size_t machine, WriteId id) const;

 private:
  struct Write {
    Position end;
    // Whether at least two servers had a checkpoint covering the write when on_safe() was called.
    bool had_checkpoint = false;
  };

  // Returns the data that the machine's Redis holds or would load, or null if there is none.
  const DataSet* data_of(std::size_t machine) const;

  const World& world_;
  std::set<std::string> lineages_;
  std::vector<Write> writes_;  // indexed by WriteId
};

}  // namespace azimuth::sim
