// What a source's replies mean for a cluster that copies from it: whether it can be copied, who
// else uses it, and which users the members need. Pure.
// Sources: CLIENT LIST and ACL LIST of Redis 6.0 to 8.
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

// The source's clients that are not azimuth's and may write, for people; empty if there are none.
// `ports` are those of the members' connections. Unless they are `complete`, all clients of a host
// that has one of them count as azimuth's.
std::string source_writers(std::string_view client_list, const std::set<std::uint16_t>& ports,
                           bool complete);

// Each user's rules, from the lines of ACL LIST.
using UserRules = std::map<std::string, std::vector<std::string>>;
UserRules read_users(const std::vector<std::string>& lines);

// The commands that turn `copied` into `wanted` at a Redis of the release `own`.
std::vector<std::vector<std::string>> commands_for_users(const UserRules& copied,
                                                         const UserRules& wanted,
                                                         const ServerRelease& own);

// Whether each login that a user with the rules `source` accepts, one with `own` accepts too.
bool accepts_logins(const std::vector<std::string>& own, const std::vector<std::string>& source);

}  // namespace azimuth
