// What the memory and the disk of each member hold.
//
// Invariant: it goes by the true data, never by what a node reports.
// Owned by the checker.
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

  // A ready leader has this replication id.
  void on_lineage(const std::string& replid) { lineages_.insert(replid); }
  void on_executed(WriteId id, Position end);
  // The write is acknowledged with `quorum`, or shown by a `strong` read.
  void on_safe(WriteId id);

  bool is_lineage(const std::string& replid) const { return lineages_.contains(replid); }
  // Its Redis runs, under a replication id that a leader had, or right after one.
  bool is_placed(std::size_t machine) const;
  // Its Redis has the write, or would start with it.
  bool keeps(std::size_t machine, WriteId id) const;
  // ... and an offset or a checkpoint in that data shows it.
  bool shows(std::size_t machine, WriteId id) const;
  // It keeps the write, and no design could tell: its file ends between the write and the
  // checkpoint that the acknowledgement waited for, or is as blank as a new one.
  bool hides(std::size_t machine, WriteId id) const;

 private:
  struct Write {
    Position end;
    bool had_checkpoint = false;  // on a replica too, when it became safe
  };

  // What its Redis holds, or would start with. Null: nothing.
  const DataSet* data_of(std::size_t machine) const;

  const World& world_;
  std::set<std::string> lineages_;
  std::vector<Write> writes_;  // by id
};

}  // namespace azimuth::sim
