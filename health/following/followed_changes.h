// Judges a client's change of users or settings at servers that azimuth does not manage: whom the
// change cannot reach, and whether it would lock azimuth out. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "conf/endpoint.h"
#include "health/config/change.h"
#include "router/topology.h"

namespace azimuth {

// The replicas that the primary names in `info`, its reply to INFO replication, and that are no
// members of `topology`. Behind NAT only their number can be compared, so if any replica is
// missing, the result may name members, too.
std::vector<Endpoint> unknown_replicas(std::string_view info, const Topology& topology);

// How `rules` would lock out azimuth, which logs in as `user` with `password`; empty if they would
// not. `user` is from config::user_of(), and nothing if the server does not show it.
std::string why_follower_locked_out(const config::Value& user,
                                    const std::vector<std::string>& rules,
                                    const std::string& password, const config::PasswordHash& hash);

}  // namespace azimuth
