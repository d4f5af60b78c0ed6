// Gets a Redis over damaged data files: cuts the torn end off its AOF, or sets the files aside.
// health/operations/torn_aof.h and damaged_data.h decide.
//
// Invariants: a crash at any step leaves files that the next start repairs in the same way, and
// never an older snapshot without the AOF that hides it. Blocks. Owned by the main thread.
#pragma once

#include <cstdint>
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

// Cuts the torn end off the AOF, if there is one. Adds each file that it shortens to `trimmed`.
// Refuses a file that a process has open for writing. `drops_writes`: as in aof_bytes_to_keep().
Outcome trim_aof(const DataPaths& data, bool drops_writes, std::vector<TrimmedFile>& trimmed);

// A warning for each folder with files that were set aside.
Findings aside_findings(const RedisConf& conf);

// Follows the starts of a supervised Redis. Each `conf` is that of the latest start.
class DataRepair {
 public:
  // Call with the lock on Redis's files. `loads_aof`: this start will load the AOF.
  void before_start(const RedisConf& conf, bool loads_aof);
  void on_log(std::string_view lines);
  void on_loaded();
  // Call once when Redis has ended, after its log.
  void on_end(const RedisConf& conf);
  // Whether the last process that ended could not load its files.
  bool is_damaged() const { return failed_loads_ > 0; }
  // For a member, right after on_end(), with the lock. True: the files are gone from their place.
  bool set_aside(const RedisConf& conf, bool has_primary);
  // Requires is_damaged().
  Finding damage_finding(const RedisConf& conf) const;

 private:
  LoadEvidence evidence_;
  unsigned failed_loads_ = 0;  // in a row
  // To find a torn end may take seconds, which a running node must not spend at every restart.
  bool may_be_torn_ = true;
  std::string why_kept_;
};

}  // namespace azimuth
