// Checks a client's change of users or settings at servers that azimuth does not manage. Finds the
// replicas that the change cannot reach, and whether the change would lock azimuth out. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "conf/endpoint.h"
#include "health/config/change.h"
#include "router/topology.h"

namespace azimuth {

// Returns the addresses of the replicas in a primary's INFO replication.
std::vector<Endpoint> connected_replicas(std::string_view info);

// Returns the replicas that the primary's INFO replication (`info`) lists but `topology` lacks.
// Behind NAT, the primary lists a replica under another address than azimuth knows. So the result
// is empty unless there are more unmatched addresses than unmatched members that are ready. A
// non-empty result holds all unmatched addresses, some of which may belong to known members.
std::vector<Endpoint> unknown_replicas(std::string_view info, const Topology& topology);

// Returns why the ACL `rules` would lock azimuth out, or an empty string. Azimuth logs in with
// `password`. `user` is azimuth's ACL user from config::user_of(), or nullopt if the server does
// not show that user. `has_password_file` says that azimuth reads `password` from a file, which it
// watches. The rules may then replace that password with a new one.
std::string why_follower_locked_out(const config::Value& user,
                                    const std::vector<std::string>& rules,
                                    const std::string& password, bool has_password_file,
                                    const config::PasswordHash& hash);

}  // namespace azimuth
