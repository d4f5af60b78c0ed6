// Runs the product's search for the fork (health/merge/aof_tail.h) on the simulated backlogs and
// append-only files, and holds what it finds against the truth. A write of the file must be found
// if the new primary began without it, and must not count as surely lost if the new primary had it.
// The exception is a write that the same member saved after an earlier split. The file keeps it
// until Redis has rewritten the file after its full sync. To find it again would merge it twice.
// Owned by one simulation.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <vector>

#include "proxy/merge/save.h"
#include "tests/sim/redis_server.h"

namespace azimuth::sim {

class World;

// Describes the stream of `redis` before the offset `fork`, if its backlog reaches far enough.
std::optional<merge::SharedEnd> shared_end_in(const FakeRedis& redis, std::uint64_t fork);
// Describes the end of the AOF that the running Redis of `server` has loaded, if that file can
// tell.
std::optional<merge::SharedEnd> loaded_end_in(const RedisServer& server,
                                              const Checkpoint& checkpoint);

class AofJudge {
 public:
  // The writes of a file beyond the fork. The new primary may have the `doubtful` ones.
  struct Found {
    std::vector<WriteId> doubtful, sure;
  };
  // How often a former primary returned with an AOF, and how often it had the record of its fork.
  struct Returns {
    std::uint64_t all = 0, recorded = 0;
  };

  explicit AofJudge(World& world) : world_(world) {}

  // Stands in for read_aof_tail(), but never asks the primary. Returns nothing if the file of that
  // machine's running Redis cannot tell.
  std::optional<Found> read(std::size_t machine, const merge::FormerPrimary& loser);
  // Call at the end of a run, because a file may be read before the new primary is ready.
  void audit();
  const Returns& returns() const { return returns_; }

 private:
  struct Reading {
    std::size_t machine = 0;
    std::uint32_t founding = 0;
    std::uint64_t successor = 0;  // the new primary's epoch
    DataSet file;
    Found found;
    std::set<WriteId> saved_before;
  };

  void judge(const Reading& reading, const DataSet& began_with);

  World& world_;
  std::vector<Reading> readings_;
  Returns returns_;
};

}  // namespace azimuth::sim
