// Tries now and then whether a member can read its Redis's append-only file (AOF), so that the
// operator learns of an obstacle before a crash. Only the node can try that: `azimuth doctor` has
// neither its groups, nor its mounts, nor the sandbox of its service.
//
// Invariants: the files are touched by a detached thread, one at a time, so a hung disk holds up
// neither the loop nor the node's exit. No further connection to Redis is made, since it could be
// taken for a direct client. Owned by the control thread.
#pragma once

#include <cstdint>
#include <future>
#include <optional>
#include <string>

#include "conf/instant.h"
#include "health/operations/aof_findings.h"
#include "proxy/control/redis/redis_watch.h"
#include "proxy/merge/aof_files.h"

namespace azimuth {

class AofWatch {
 public:
  // Call about once a second. `redis` must not deliver replies after this object has ended.
  void on_tick(Instant now, RedisWatch& redis);
  // Returns a warning if the last look has failed. `address` names Redis.
  std::optional<Finding> finding(const std::string& address, bool in_pod) const;

 private:
  struct Seen {
    merge::AofLook look;
    AofReader reader;
  };

  void ask(RedisWatch& redis);
  void start_look(const InfoFields& info, merge::AofSettings settings);
  void conclude(const Seen& seen, const InfoFields& after);

  Instant ask_at_{};
  std::future<Seen> thread_;
  AofAccess access_;
  AofReader reader_;
  std::string run_id_;  // the Redis process that `cut_max_` is about
  std::uint64_t cut_max_ = UINT64_MAX;
};

// Returns "redis" or "valkey" if `dir` belongs to that Unix group of Debian's packages, and the
// group may read it. Otherwise returns "". Blocks on the disk.
std::string packaged_group_of(const std::string& dir);

}  // namespace azimuth
