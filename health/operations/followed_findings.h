// The findings of `azimuth doctor` about servers whose failover azimuth does not manage: those of a
// Redis Cluster, and of follow mode. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "health/operations/findings.h"
#include "router/shard_map.h"

namespace azimuth {

// Warns that a Redis without an append-only file would come back from a crash with old data, which
// its replicas would copy. A replica gets the same warning, since it may become the primary.
// `is_managed` is true if the server offers no CONFIG: nobody could follow the advice then, so the
// level is ok. Returns nullopt if Redis has that file, or is loading.
std::optional<Finding> old_data_finding(const RedisSight& sight, bool is_managed);

// Suggests min-replicas-to-write, at the level ok. Returns nullopt unless every shard has two
// working replicas, and no two servers of a shard are known to share a zone. Otherwise the setting
// would stop writes when one server or zone is lost, or would not notice a cut.
std::optional<Finding> min_replicas_finding(const ShardMap& map);

// Says how long `quorum` writes pause when a replica is lost, given the servers' highest
// cluster-node-timeout. That is a warning if the pause exceeds eight seconds, and a shorter timeout
// would help: some shard has a second replica.
Finding quorum_pause_finding(const ShardMap& map, std::uint64_t node_timeout_ms);

// Warns that the ACL `users`, of which there is at least one, differ between the two servers.
Finding replica_users_differ(const std::string& replica, const std::string& primary,
                             std::vector<std::string> users);
// Counts the findings of replica_users_differ() that have been raised to a problem.
std::size_t count_replicas_with_other_users(const Findings& findings);
// Warns that a replica is back after a long time, and that ACL LIST has got `error`.
Finding replica_users_unknown(const std::string& replica, std::string_view error);
// Names the `addresses`, at least one, that are still listed after they have been `down_for` so
// long. `removal` is the command that removes them. It is a warning unless each primary still
// `has_replica`.
Finding servers_gone(std::vector<std::string> addresses, Duration down_for,
                     std::string_view removal, bool has_replica);

// Reports that `azimuth doctor` ran out of time before it reached the server at `address`.
Finding not_examined(const std::string& address);

// Adapts a finding to a server that the settings do not list. A problem becomes a warning, because
// the node itself reports a problem if its clients suffer.
void treat_as_discovered(Finding& finding);
// Adapts a finding about a server that `setting` lists. Advice about redis.address does not apply.
void treat_as_listed(Finding& finding, const std::string& setting);

// Merges findings that differ only in their server. The first one stays, and names the others.
Findings grouped_by_server(const Findings& findings);

}  // namespace azimuth
