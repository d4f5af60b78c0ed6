// Lets a Redis start despite damaged data files. Either truncates an incomplete (torn) write at the
// end of the AOF, or moves the files to another folder. The decisions are made in
// health/operations/torn_aof.h and damaged_data.h. Also replaces an outdated AOF by the snapshot,
// for a Redis that azimuth does not run (health/operations/start_file.h).
//
// Invariants: after a crash at any step, the next start repeats the same repair. A crash never
// leaves an old snapshot in place without the newer AOF. The functions block. Owned by the main
// thread.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "conf/result.h"
#include "health/config/redis_conf.h"
#include "health/operations/damaged_data.h"
#include "proxy/control/redis/redis_data.h"

namespace azimuth {

struct TrimmedFile {
  std::string path;
  std::uint64_t kept_bytes = 0, cut_bytes = 0;
};

// Cuts an incomplete last write off the AOF, and adds each shortened file to `trimmed`. Fails if
// some process has the file open for writing. `drops_writes` corresponds to Redis's
// aof-load-truncated: if it is false, only trailing zero bytes are cut.
Outcome trim_aof(const DataPaths& data, bool drops_writes, std::vector<TrimmedFile>& trimmed);

// The files that `azimuth prepare-aof` uses besides Redis's own.
struct PodFiles {
  std::filesystem::path marker;    // exists if the last Redis started with an AOF
  std::filesystem::path data_dir;  // azimuth's; empty if there is none
};

// Prepares the start of a Redis with `appendonly yes`: makes a copy of the snapshot the AOF if
// choose_start_file() says so. Also deletes Redis's unfinished files, and creates the marker.
// Adds a sentence to `report` for each change of the data files. Returns StartFile::kSnapshotAsAof
// or kAof. After an error Redis must not start, and the call may be repeated.
Result<StartFile> prepare_aof(const RedisConf& conf, const PodFiles& pod,
                              std::vector<std::string>& report);

// Returns a warning for each "damaged-N" folder in Redis's data directory. These are the folders to
// which DataRepair::set_aside() moves damaged files.
Findings aside_findings(const RedisConf& conf);

// Tracks whether the Redis that azimuth runs fails to load its data files, and repairs the files
// between starts. Pass each method the `conf` with which Redis was last started.
class DataRepair {
 public:
  // Call before each start of Redis, while holding the lock on Redis's files. `loads_aof` says
  // whether Redis will load its AOF at this start. If so, an incomplete last write is cut off
  // first.
  void before_start(const RedisConf& conf, bool loads_aof);
  void on_log(std::string_view lines);
  void on_loaded();
  // Call once when Redis has exited, after passing its remaining log to on_log().
  void on_end(const RedisConf& conf);
  // Returns true if Redis's most recent exit was caused by data files that it could not load.
  bool is_damaged() const { return failed_loads_ > 0; }
  // Tries to move the damaged files to a "damaged-N" folder, and returns true on success. Call only
  // on a cluster member, right after on_end(), while holding the lock on Redis's files.
  bool set_aside(const RedisConf& conf, bool has_primary);
  // Describes the damage for the operator. Requires is_damaged().
  Finding damage_finding(const RedisConf& conf) const;

 private:
  LoadEvidence evidence_;
  unsigned failed_loads_ = 0;  // consecutive starts that failed to load the files
  // Whether the next start should check the AOF for a torn end. The check can take seconds, so it
  // does not run at every restart of Redis.
  bool may_be_torn_ = true;
  std::string why_kept_;
};

}  // namespace azimuth
