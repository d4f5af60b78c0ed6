// The part of `azimuth doctor` that talks to Redis. It blocks.
#pragma once

#include <map>
#include <string>

#include "health/gossip/gossip.h"
#include "health/operations/findings.h"
#include "proxy/control/run.h"
#include "proxy/group/network/node_probe.h"
#include "proxy/merge/redis.h"

namespace azimuth {

struct RedisExam {
  Findings findings;
  bool logged_in = false;  // or the login is known to work there
  ServerRelease release;
  std::string run_id;
  std::map<std::string, std::string> settings;  // those that members should have alike
};

// Tries the node's own Redis, or each server and Sentinel that [follow] or [shards] lists.
RedisExam examine_redis(const RunOptions& options);

// Looks for a Redis at 127.0.0.1:6379 that a node of a cluster has nothing to do with.
Findings find_stray_redis(const Settings& settings, const RedisExam& own);

// Whether a member's login may run what it needs there. Changes nothing; throws as `redis` does.
Findings rights_at(merge::Redis& redis, const std::string& address, const std::string& username);

// Logs in at the Redis of `primary` as this member's would, and compares their settings.
Findings compare_with_primary(const RedisSettings& login, const RedisExam& own,
                              const NodeRecord& primary, const PeerAccess& access);

// Whether `program` is an executable file, by its path or in the PATH.
bool can_be_run(const std::string& program);

inline void append_findings(Findings& all, const Findings& more) {
  all.insert(all.end(), more.begin(), more.end());
}

}  // namespace azimuth
