// Gives each shard of a Redis Cluster a PrimaryObserver, and keeps it across maps.
//
// Invariant: an observer passes to another primary only if that was one of its servers, and has
// taken some of its slots. So slots that move to another shard make no record. Pure.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "health/history/primary_observer.h"
#include "router/shard_map.h"

namespace azimuth {

class ShardHistory {
 public:
  // `id` is the node id with which the server has answered.
  void on_poll(const std::string& id, const history::Poll& poll);
  void on_failed_poll(const Endpoint& asked, Duration timeout, Instant now);
  // As in PrimaryObserver. `map` may be null, and is read only when the pointer changes.
  void decide(const std::shared_ptr<const ShardMap>& map, Instant now, std::int64_t unix_ms,
              history::SeenRecords& records);
  // Returns the node ids of the servers whose INFO is needed within a second.
  std::vector<std::string> wanted(Instant now) const;
  // Whether the map has a new primary that has not been seen to lead.
  bool awaits_a_primary() const;

 private:
  struct Watched {
    // A primary takes no commands for two seconds after its start (CLUSTER_WRITABLE_DELAY in
    // Redis), and may learn meanwhile that it has been replaced.
    history::PrimaryObserver observer{seconds(2)};
    std::string primary;
    std::vector<SlotRange> slots;  // the last ones that it had
  };

  Watched& watched_for(const Shard& shard);
  void match_map(Instant now, history::SeenRecords& records);

  std::shared_ptr<const ShardMap> map_;
  std::list<Watched> shards_;
  std::map<std::string, Watched*> by_id_;     // for each server that an observer has
  std::map<std::string, std::string> id_at_;  // the same servers' ids, by endpoint
};

}  // namespace azimuth
