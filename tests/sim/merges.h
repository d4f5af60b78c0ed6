// Stands in for proxy/group/merge/merges.h in worlds with `partition = "merge"`. The real Custody
// and find_split() decide which writes a node merges. Each is then repeated at the primary as a new
// write, its copy; the rules for values are not simulated.
//
// Invariants, checked by audit(): no write is there twice (I6), and one that was acknowledged is
// there or filed, unless it was lost with a Redis process or a disk (I10). Owned by one simulation.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "health/gossip/gossip.h"
#include "health/merge/custody.h"
#include "health/merge/split.h"
#include "tests/sim/fake_redis.h"

namespace azimuth::sim {

class World;

class Merges {
 public:
  explicit Merges(World& world) : world_(world) {}

  void on_start(std::size_t machine);
  // Returns the order that the machine's Redis is to get in place of `wanted`.
  RedisOrder on_round(std::size_t machine, const RedisOrder& wanted, const Gossip& gossip);
  void on_executed(std::size_t machine, WriteId id);
  void on_acked(WriteId id) { acked_.push_back(id); }
  // When the group is whole and quiet.
  void audit(std::size_t leader);

 private:
  struct Tail {
    merge::Split split;
    std::vector<WriteId> writes;
  };
  struct Keeper {
    merge::Custody custody{{}};
    std::vector<Tail> tails;
    std::uint64_t rejoins = 0;  // the epoch that its Redis may follow
    Time next_attempt = 0;
  };
  struct Origin {
    std::size_t machine = 0;
    std::uint64_t generation = 0;  // of its Redis
  };

  bool save(std::size_t machine, std::uint64_t epoch);
  // True when the tail is no longer needed.
  bool apply(std::size_t machine, const Tail& tail);

  World& world_;
  std::map<std::size_t, Keeper> keepers_;
  std::map<WriteId, Origin> origins_;
  std::map<WriteId, WriteId> original_of_;  // by copy
  // By merge and write. They stand for the markers in the primary's stream.
  std::map<std::pair<std::string, WriteId>, std::vector<WriteId>> copies_;
  std::vector<WriteId> acked_;
  std::set<WriteId> filed_;
};

}  // namespace azimuth::sim
