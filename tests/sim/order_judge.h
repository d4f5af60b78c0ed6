// Checks I20: without merging, a primary's data is what clients' commands made of it, in their
// order.
//
// A data set's digest stands for all of its writes and their order. The judge collects the digest
// after each client's command. A primary must always hold one of those digests, so its data may
// lack an end, but has no write added, left out or moved. Nothing that azimuth decides or reports
// about merging is looked at.
//
// Owned by one simulation.
#pragma once

#include <cstdint>
#include <set>
#include <unordered_set>
#include <vector>

#include "tests/sim/fake_redis.h"

namespace azimuth::sim {

class World;

class OrderJudge {
 public:
  explicit OrderJudge(World& world) : world_(world) {}

  // A client's command has run the write `id` at `machine`, on data with the digest `before`.
  void on_client_write(std::size_t machine, WriteId id, std::uint64_t before);
  // An operator restores `data`.
  void on_backup(const DataSet& data) { made_.insert(data.digest); }
  void on_turn(std::size_t machine);
  // A primary has begun with `data`, in the newest epoch so far.
  void on_newest_leader(std::size_t machine, const DataSet& data);

  // Whether a primary has begun with a write that an earlier primary had begun without. The cluster
  // has then gone back to older data as a whole, and has lost all that was written in between.
  bool went_back() const { return went_back_; }

 private:
  void check(std::size_t machine, std::uint64_t digest);

  World& world_;
  std::unordered_set<std::uint64_t> made_{DataSet().digest};
  std::vector<WriteId> ran_;
  std::set<WriteId> lost_;  // those of `ran_` that the newest primary began without
  bool went_back_ = false;
};

}  // namespace azimuth::sim
