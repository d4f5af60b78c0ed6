// What a node reports and logs about the Redis Cluster behind it.
#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <vector>

#include "proxy/base/shard_counts.h"
#include "router/shard_map.h"

namespace azimuth {

struct ShardsReport {
  struct Server {
    std::size_t shard = 0;  // an index of `slots`
    bool primary = false;
    std::string id, endpoint, address, zone;  // if it has lost its endpoint, the id stands in
    std::string trouble;  // empty: it is online, as far as the cluster and this node know
    ShardCounts::Counts counts;

    const char* role() const { return primary ? "primary" : "replica"; }
  };

  std::vector<std::vector<SlotRange>> slots;    // by shard
  std::vector<Server> servers;                  // by shard, each primary before its replicas
  std::size_t slots_served = 0;                 // by primaries without trouble
  std::string why;                              // not all are; empty if they are
  std::map<std::string, std::string> troubles;  // by endpoint, also of servers outside the map
};

// Pure.
ShardsReport report_shards(const ShardMap& map, std::map<std::string, std::string> troubles,
                           ShardCounts::ByServer counts);

// Logs the failovers between two maps, and changes in the number of shards or assigned slots.
void log_map_change(const ShardMap& before, const ShardMap& now);

}  // namespace azimuth
