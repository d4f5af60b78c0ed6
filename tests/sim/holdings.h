// What the memory and the disk of each member hold, and how much of that azimuth can know.
//
// Invariant: it goes by the true data and by the saved AOF marks, never by what a node reports.
// Owned by the checker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "health/redis/aof_mark.h"
#include "tests/sim/fake_redis.h"

namespace azimuth::sim {

class World;

class TrueHoldings {
 public:
  explicit TrueHoldings(const World& world) : world_(world) {}

  // `redis` is a ready leader's. Only the first call for a replication id counts.
  void on_lineage(const std::string& replid, const FakeRedis* redis);
  void on_executed(WriteId id, const FakeRedis& redis);

  bool is_lineage(const std::string& replid) const { return lineages_.contains(replid); }
  // Its Redis runs, under a replication id that a leader had, or right after one.
  bool is_placed(std::size_t machine) const;
  // Its Redis has the write, or would start with it.
  bool keeps(std::size_t machine, WriteId id) const;
  // ... and a position or the AOF's mark shows that.
  bool is_known_to_keep(std::size_t machine, WriteId id) const;

 private:
  struct Lineage {
    DataSet first;  // what it began with
    std::uint64_t begin = 0;
  };
  struct Place {
    std::string replid;
    std::uint64_t end = 0;
  };

  bool covers(const AofMark& mark, WriteId id) const;

  const World& world_;
  std::map<std::string, Lineage> lineages_;  // by replication id
  std::vector<Place> places_;                // by write
};

}  // namespace azimuth::sim
