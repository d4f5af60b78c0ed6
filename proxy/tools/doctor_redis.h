// The part of `azimuth doctor` that talks to Redis. The functions block.
#pragma once

#include <map>
#include <string>

#include "health/gossip/gossip.h"
#include "health/operations/findings.h"
#include "health/operations/size_findings.h"
#include "proxy/control/run.h"
#include "proxy/group/network/node_probe.h"
#include "proxy/merge/redis.h"

namespace azimuth {

struct RedisExam {
  Findings findings;
  // True if the login to Redis succeeded. Also true if a Redis that azimuth runs itself is down,
  // but its password is known from the settings.
  bool logged_in = false;
  ServerRelease release;
  std::string run_id;
  // The values of the Redis settings that should match on all members.
  std::map<std::string, std::string> settings;
  SizeSight size;  // what Redis and its disk show; set only for a member
};

// Checks the node's own Redis. If the node proxies externally managed servers instead, fills only
// `findings`, from examine_followed().
RedisExam examine_redis(const RunOptions& options);

// On a cluster node, reports a Redis at 127.0.0.1:6379 that the node does not use.
Findings find_stray_redis(const Settings& settings, const RedisExam& own);

// Checks whether the ACL user `username` may run the commands that a cluster member needs. Changes
// nothing in Redis. Throws merge::Failure if the connection fails.
Findings rights_at(merge::Redis& redis, const std::string& address, const std::string& username);

// Logs in to the primary's Redis with this member's login. Reports a rejected login, and settings
// that differ from those in `own`.
Findings compare_with_primary(const RedisSettings& login, const RedisExam& own,
                              const NodeRecord& primary, const PeerAccess& access);

// Whether `program` is an executable file, by its path or in the PATH.
bool can_be_run(const std::string& program);

inline void append_findings(Findings& all, const Findings& more) {
  all.insert(all.end(), more.begin(), more.end());
}

}  // namespace azimuth
