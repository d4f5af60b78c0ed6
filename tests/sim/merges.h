// The jobs of a merge (proxy/merge), which the real Merges starts on its thread. Each saved write
// is repeated at the primary as a new write, its copy; the rules for values are not simulated. A
// job takes time, and may fail at each step.
//
// Invariants, checked by audit(): no write is there twice (I6), and one that was acknowledged is
// there or filed, unless it was lost with a Redis process or a disk (I10). Owned by one simulation.
#pragma once

#include <filesystem>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "proxy/merge/apply.h"
#include "proxy/merge/save.h"
#include "tests/sim/fake_redis.h"

namespace azimuth::sim {

class World;

class Merges {
 public:
  explicit Merges(World& world) : world_(world) {}

  // --- as save_tail(), keep_snapshot(), apply_tail() and pending_tails() at that machine
  void save(std::size_t machine, const merge::FormerPrimary& loser);
  void keep_snapshot(std::size_t machine, const merge::FormerPrimary& loser);
  void apply(std::size_t machine, const std::string& file, const merge::Primary& primary,
             bool last_attempt, merge::Progress& progress);
  std::vector<std::filesystem::path> pending(std::size_t machine) const;

  // The share of steps that fail for no reason.
  double failing = 0;

  void on_executed(std::size_t machine, WriteId id);
  void on_acked(WriteId id) { acked_.push_back(id); }
  // When the group is whole and quiet.
  void audit(std::size_t leader);

 private:
  struct Tail {
    merge::Split split;
    std::vector<WriteId> writes;
  };
  struct Origin {
    std::size_t machine = 0;
    std::uint64_t generation = 0;  // of its Redis
  };

  // These three throw merge::Failure.
  void step();
  const FakeRedis& read_loser(std::size_t machine, const merge::FormerPrimary& loser);
  std::size_t reach_primary(std::size_t machine, const merge::Primary& primary);

  void file_all(const FakeRedis& redis);
  bool is_merged_in(std::size_t machine, const Tail& tail, WriteId id);
  void write_copies(std::size_t leader, const Tail& tail);

  World& world_;
  std::vector<Tail> tails_;  // a tail file holds an index
  std::map<WriteId, Origin> origins_;
  std::map<WriteId, WriteId> original_of_;  // by copy
  // By merge and write. They stand for the markers in the primary's stream.
  std::map<std::pair<std::string, WriteId>, std::vector<WriteId>> copies_;
  std::vector<WriteId> acked_;
  std::set<WriteId> filed_;
};

}  // namespace azimuth::sim
