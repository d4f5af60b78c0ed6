// The first half of a merge: saves the tail (the local Redis's writes that the new primary lacks)
// in `data_dir`. Afterwards that Redis may be overwritten. This step can do without any other node,
// and writes nothing to Redis.
#pragma once

#include <cstddef>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "health/merge/aof_tail.h"
#include "health/merge/split.h"
#include "proxy/merge/progress.h"
#include "proxy/merge/redis.h"

namespace azimuth::merge {

struct FormerPrimary {
  Server server;       // the local Redis, whose writes must be blocked
  std::string run_id;  // identifies the Redis process in which `split` was found
  Split split;
  // True if all listeners of this node use `quorum` durability. The tail's writes then go to the
  // conflict log, since merging could apply them twice: their clients have probably got an error,
  // and have retried them. They stay open there, because some may have been acknowledged: to an
  // `async` session or sidecar, or before a forced election.
  bool quorum_only = false;
  std::vector<EpochStart> history;  // the former primary's last epochs
  EpochStart successor;             // the epoch of the new primary
  // The latest checkpoint (a replication offset stored in the data) in the local Redis. Only
  // checkpoints from the history that this Redis had as the primary count.
  Checkpoint checkpoint = {};
  // The replication offset at which this node saw the local Redis's stream end; 0 if unknown.
  std::uint64_t last_seen = 0;
  bool has_saved = false;  // this node has already saved the tail of its last term
  // The present primary and its replication id. Its backlog shows where the tail begins in an AOF.
  std::optional<Server> primary = {};
  std::string primary_replid = {};
  Origin origin = {};  // the data from which the cluster last began a new history
  // The offset in `split.replid` after which the local Redis has refused all writes, if known.
  std::optional<std::uint64_t> fenced_at = {};
  std::optional<std::vector<std::string>> keys = {};  // as in `Primary` (apply.h)
  std::optional<SharedEnd> recorded = {};             // the record of `split.fork` (fork_records.h)

  // Whether the cluster began a new history at a checkpoint that the local Redis may hold too.
  bool shares_origin() const {
    return split.evidence == Evidence::kUnplaced && !origin.replid.empty() &&
           origin.replid == checkpoint.replid && origin.known.offset <= checkpoint.offset;
  }
  // Returns INFO from the connection `redis`. Throws Failure if Redis has restarted or become a
  // replica.
  Info verified_info(Redis& redis) const;
};

// Writes a tail file, unless one exists or the tail holds no writes. If that can never succeed,
// puts the tail's commands into the conflict log and logs why. Throws LastingFailure if that is
// impossible too, and Failure if a retry may help.
void save_tail(const FormerPrimary& loser, const std::filesystem::path& data_dir,
               Progress& progress);

// Logs and counts a failed merge. `kept` names the file that holds the unmerged data.
void report_failure(Progress& progress, const std::string& id, const std::string& why,
                    const std::string& kept);

inline constexpr std::size_t kSnapshotsKept = 3;
// Deletes the oldest other snapshots in the folder of `newest`, until kSnapshotsKept are left.
void drop_snapshots_before(const std::filesystem::path& newest);

// Makes one attempt to write all of the local Redis's data to the RDB file `path`. Throws Failure.
void write_snapshot(const FormerPrimary& loser, const std::filesystem::path& path);

// The file in which an operator names a merge whose data may be discarded.
inline constexpr const char* kDiscardName = "merge.discard";

// Writes all of the local Redis's data to an RDB file as a last resort (snapshot.cpp), and reports
// that the merge has failed because of `why`. Makes one attempt, and throws Failure if that fails.
// Does nothing if the backlog shows that the new primary lacks no write. Writes a tail file
// instead if the AOF holds the writes since an election from files.
void keep_snapshot(const FormerPrimary& loser, const std::filesystem::path& data_dir,
                   const std::string& why, Progress& progress);

}  // namespace azimuth::merge
