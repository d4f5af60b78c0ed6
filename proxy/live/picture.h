// What the status page and `azimuth top` show of the present: the diagnosis, and a card for each
// node. Pure.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "proxy/group/status/report.h"
#include "proxy/live/collector.h"

namespace azimuth::live {

// A member, a witness, a proxy, a Redis without an azimuth, or the sidecars of one zone.
struct Card {
  std::string id, zone, region, role;
  Tone tone = Tone::kGood;
  std::string state;  // completes "ID is ..."
  std::string note;
  std::string server;
  std::optional<Load> load;  // of its own clients
  float cpu_percent = 0;
  std::string source;  // the card that it replicates from
  std::string target;  // on the proxy of a single Redis: that Redis's card
  std::optional<ReplicaLag> lag;
  float stream_rate = 0, stream_wire_rate = 0;  // bytes per second
  bool may_lead = false;
  std::optional<size_t> shard;  // of a Redis Cluster's server
  std::string slots;            // of a shard's primary
  std::optional<RedisUsage> usage;
};

struct Region {
  std::string name;
  bool has_primary = false;
  bool here = false;                     // the node that shows the picture is in it
  std::optional<int64_t> round_trip_ms;  // from here to its nearest member; not for here
  std::optional<uint64_t> lag_ms;        // of its slowest replica, beyond the way there
};

struct Picture {
  std::string name;  // of the cluster, or else of this node
  Tone tone = Tone::kGood;
  std::string service, headline;  // as in a Diagnosis
  std::vector<std::string> notes;
  std::vector<Card> cards;      // by region and zone; within a zone, sources first. Or by shard
  std::vector<Region> regions;  // by name; none where a cluster has only one
  Load total;
  std::optional<uint64_t> pause_ms;  // how long writes waited for the present primary
  Rankings rankings;
  std::vector<std::string> unranked;  // nodes of a release that sends no rankings
};

// For people: "a1, b1, c1 and 4 more".
std::string some_of(std::span<const std::string> ids);

Picture picture_of(Instant now, const NodeReport& node, Roster roster, const Collector& collector);

}  // namespace azimuth::live
