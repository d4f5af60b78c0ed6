// Says what brings back the slots of a Redis Cluster that are not served. That depends on whether a
// majority of the primaries is left: CLUSTER FAILOVER FORCE needs their votes, and TAKEOVER does
// not. Without a majority, a node cannot tell lost servers from servers behind a cut. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "router/shard_map.h"

namespace azimuth {

// What the polls add to the slot map's entry for a server.
struct OutagePoll {
  bool answers = true;       // This node's last poll of the server has not failed.
  bool suspected = false;    // The server that gave the map gets no answer from this one.
  std::uint64_t offset = 0;  // the replication offset at the last poll, in bytes
};
using OutageSight = std::function<OutagePoll(const ShardServer&)>;

// Returns the advice of the finding `shard_down`. It is never empty.
std::string outage_advice(const ShardMap& map, const OutageSight& sight);

}  // namespace azimuth
