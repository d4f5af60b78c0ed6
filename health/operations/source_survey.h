// Interprets the replies of the source, an external Redis that the cluster copies before taking
// over. The replies show whether the source can be copied, which other clients use it, and which
// ACL users the members need. Pure. Based on CLIENT LIST and ACL LIST of Redis 6.0 to 8.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "health/redis/redis_state.h"
#include "health/redis/server_release.h"

namespace azimuth {

// Returns why a Redis of the release `own` cannot replicate from `source`, with advice. Returns ""
// if it can.
std::string why_not_copied(const RedisState& source, const ServerRelease& own);

// Returns a readable list of the source's clients that may write, other than azimuth, or "".
// `members` has each member's TakeoverNotice::ports. NAT may hide a member's address, so the member
// is taken to be at the host from which the source sees most of those ports. Only there do they
// identify azimuth's connections. If a member's list is full (kTakeoverPortsMax), all connections
// from its host count as azimuth's.
std::string source_writers(std::string_view client_list,
                           const std::vector<std::vector<std::uint16_t>>& members);

// Maps each ACL user's name to its rules. read_users() builds this from the lines of ACL LIST.
using UserRules = std::map<std::string, std::vector<std::string>>;
UserRules read_users(const std::vector<std::string>& lines);

// Returns the ACL commands that turn the users in `copied` into those in `wanted`. `own` is the
// release of the Redis that will run the commands.
std::vector<std::vector<std::string>> commands_for_users(const UserRules& copied,
                                                         const UserRules& wanted,
                                                         const ServerRelease& own);

// Whether the ACL rules `own` accept every password that the rules `source` accept.
bool accepts_logins(const std::vector<std::string>& own, const std::vector<std::string>& source);

}  // namespace azimuth
