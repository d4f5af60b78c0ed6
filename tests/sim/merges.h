// Simulates the background jobs of a merge (proxy/merge). A merge rescues the tail of a former
// primary, meaning the writes that were never replicated. The tail is saved to a file, and each of
// its writes is repeated at the current primary as a new write, called a copy. The rules for
// merging values are not simulated, nor are patterns of keys: a job merges all writes, or files
// them all if it is given no patterns. A job takes time, and may fail at each step.
//
// audit() checks that no write is applied twice (I6). It also checks that each acknowledged write
// is at the primary or kept in a file, unless it was lost with a Redis process or a disk (I10).
// Owned by one simulation.
#pragma once

#include <filesystem>
#include <map>
#include <optional>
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

  // --- stand-ins for the functions of proxy/merge
  std::optional<merge::SharedEnd> read_shared_end(std::size_t machine, const std::string& replid,
                                                  std::uint64_t fork);
  std::optional<merge::SharedEnd> read_loaded_end(std::size_t machine, const std::string& run_id,
                                                  const Checkpoint& checkpoint);
  void save(std::size_t machine, const merge::FormerPrimary& loser, merge::Progress& progress);
  void keep_snapshot(std::size_t machine, const merge::FormerPrimary& loser,
                     merge::Progress& progress);
  void apply(std::size_t machine, const std::string& file, const merge::Primary& primary,
             bool last_attempt, merge::Progress& progress);
  std::vector<std::filesystem::path> pending(std::size_t machine) const;

  // The probability that a step of a job fails at random.
  double failing = 0;

  void on_executed(std::size_t machine, WriteId id);
  void on_acked(WriteId id) { acked_.push_back(id); }
  // Checks that no write was merged twice (I6), and that no acknowledged write has disappeared
  // (I10). Call once the cluster has recovered and is idle.
  void audit(std::size_t leader);
  // Whether any write has been repeated at a primary, or kept in a file.
  bool has_merged() const { return !original_of_.empty(); }
  bool has_filed() const { return !filed_.empty(); }
  // Whether that merge has put the write into the conflict log, as one that the data lacks.
  bool has_logged(const std::string& merge_id, WriteId id) const {
    return logged_.contains({merge_id, id});
  }
  // Returns the writes that `machine` has saved as the tail of any split but that one.
  std::set<WriteId> saved_before(std::size_t machine, const merge::Split& split) const;
  // Whether the Redis process `run_id` has given a tail from its backlog.
  bool has_read_backlog_of(const std::string& run_id) const { return read_.contains(run_id); }

 private:
  struct Tail {
    merge::Split split;
    std::vector<WriteId> writes;
    bool may_merge = true;     // if false, the writes are filed
    std::size_t doubtful = 0;  // the data may have the first so many
    std::size_t machine = 0;   // the machine that saved it
  };
  struct Origin {
    std::size_t machine = 0;
    std::uint64_t generation = 0;  // identifies the Redis process that ran the write
  };

  // Each of the next three functions simulates one step of a job, and throws merge::Failure if the
  // step fails.
  void step();
  const FakeRedis& read_loser(std::size_t machine, const merge::FormerPrimary& loser);
  std::size_t reach_primary(std::size_t machine, const merge::Primary& primary);

  void file_all(const FakeRedis& redis);
  void keep_tail(std::size_t machine, Tail tail, merge::Progress& progress);
  void save_restarted(std::size_t machine, const merge::FormerPrimary& loser,
                      merge::Progress& progress);
  bool is_merged_in(std::size_t machine, const Tail& tail, WriteId id);
  void write_copies(std::size_t leader, const Tail& tail);

  World& world_;
  std::vector<Tail> tails_;  // A simulated tail file holds only an index into this vector.
  std::map<WriteId, Origin> origins_;
  std::map<WriteId, WriteId> original_of_;  // maps each copy to the write that it repeats
  // The copies made so far, keyed by merge id and original write. A retried merge uses this map to
  // skip the writes that the primary already has. The product has no such map, and recognizes those
  // writes by markers in the primary's replication stream.
  std::map<std::pair<std::string, WriteId>, std::vector<WriteId>> copies_;
  std::vector<WriteId> acked_;
  std::set<WriteId> filed_;
  std::set<std::pair<std::string, WriteId>> logged_;
  std::set<std::string> read_;
};

}  // namespace azimuth::sim
