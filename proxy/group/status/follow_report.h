// What operators see of a followed group: its part of /status, and its lines in the log.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <utility>

#include "health/following/follower.h"
#include "proxy/group/status/report.h"

namespace azimuth {

// Fills in the role, the primary, the members and `follow`. `name`: what Sentinels call the group.
void describe_followed(const Follower& follower, const Topology& topology, const std::string& name,
                       NodeReport& node);

// Logs each change once.
class FollowLog {
 public:
  void set_hold_timeout(std::uint32_t timeout_ms) { hold_timeout_ms_ = timeout_ms; }
  void note_change(const Topology& before, const Topology& now);
  void note_troubles(const Follower& follower);

 private:
  std::set<std::pair<std::string, std::string>> troubles_;  // address and reason
  std::uint32_t hold_timeout_ms_ = 0;
  bool warned_of_hold_ = false;
};

}  // namespace azimuth
