// Interprets the replies of the source, an external Redis that the cluster copies before taking
// over. They show whether it can be copied, which other clients use it, and which ACL users the
// members need. Pure. Based on CLIENT LIST and ACL LIST of Redis 6.0 to 8.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "health/redis/redis_state.h"
#include "health/redis/server_release.h"

namespace azimuth {

// Why a Redis of the release `own` cannot copy from this source, and what to do; empty if it can.
std::string why_not_copied(const RedisState& source, const ServerRelease& own);

// Returns a readable list of the source's clients that may write, other than azimuth, or "".
// `ports` holds the local ports of the members' connections. If that set is not `complete`, every
// client on a host that uses one of those ports counts as azimuth.
std::string source_writers(std::string_view client_list, const std::set<std::uint16_t>& ports,
                           bool complete);

// Each user's rules, from the lines of ACL LIST.
using UserRules = std::map<std::string, std::vector<std::string>>;
UserRules read_users(const std::vector<std::string>& lines);

// Returns the ACL commands that change the users from `copied` to `wanted`, for the release `own`.
std::vector<std::vector<std::string>> commands_for_users(const UserRules& copied,
                                                         const UserRules& wanted,
                                                         const ServerRelease& own);

// Whether the ACL rules `own` accept every password that the rules `source` accept.
bool accepts_logins(const std::vector<std::string>& own, const std::vector<std::string>& source);

}  // namespace azimuth
