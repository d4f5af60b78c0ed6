// Decides whether a Redis Cluster survives the loss of each zone, and plans the steps that make it
// survive. Only shards with slots count. A zone's loss is survived if Redis Cluster then serves
// all slots again without an operator, which takes two things:
//
// - Over half of the primaries are in other zones, because only primaries vote.
// - Each shard whose primary is in that zone has a usable replica in another zone.
//
// A replica is usable unless it is marked as failed, has no link to its primary, has diverged, or
// may not be elected. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "router/shard_map.h"

namespace azimuth {

struct Placement {
  enum class Verdict : std::uint8_t {
    kShardDown,     // not judged: a primary has failed, or the map is a minority's, or empty
    kZonesUnknown,  // not judged: `unplaced` have no zone
    // No arrangement of these shards in these zones survives.
    kOneZone,
    kTooFewShards,
    kTooFewZones,
    kNoReplicas,  // no shard has a replica that may be elected, not even a failed one
    // Some zone's loss would not be survived.
    kZoneDown,  // Without `failed`, too few zones are left for any arrangement.
    kAtRisk,    // `steps` mend it.
    kSurvives,
  };

  struct Zone {
    std::size_t primaries = 0;
    // The shards whose primary is here, and that have no usable replica elsewhere.
    std::vector<std::size_t> confined;
  };

  struct Step {
    enum class Kind : std::uint8_t {
      kAdd,        // Start a new server in `zone`, as a replica of the shard.
      kReplicate,  // Send CLUSTER REPLICATE to `server`, with the id of the shard's primary.
      kFailover,   // Send CLUSTER FAILOVER to `server`.
    };
    Kind kind = Kind::kAdd;
    std::size_t shard = 0;  // an index into ShardMap::shards
    std::string zone;       // the zone of `server`
    Endpoint server = {};   // The port is 0 for the server that a kAdd step starts.
  };

  Verdict verdict = Verdict::kShardDown;
  std::size_t primaries = 0;            // the number of shards with slots
  std::map<std::string, Zone> zones;    // the zones that have a working server; empty if not judged
  std::vector<std::string> zones_down;  // the zones whose servers have all failed
  std::vector<Endpoint> unplaced;       // the servers whose zone is unknown
  std::vector<Endpoint> failed;         // the servers that are marked as failed
  std::vector<Endpoint> unlinked;       // the other replicas that do not replicate
  std::vector<Step> steps;              // sorted by kind, which is the order to take them in

  // The most primaries that a zone may hold, so that the others are a majority.
  std::size_t primaries_per_zone_max() const { return primaries == 0 ? 0 : (primaries - 1) / 2; }
  bool stops_elections(const Zone& zone) const { return zone.primaries > primaries_per_zone_max(); }
  bool is_at_risk(const Zone& zone) const {
    return stops_elections(zone) || !zone.confined.empty();
  }
};

// The plan has only failovers if those are enough. Otherwise it prefers a server that the cluster
// can spare to a new one. The time grows with the number of servers times the number of zones.
Placement judge_placement(const ShardMap& map);

}  // namespace azimuth
