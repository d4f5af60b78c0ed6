// The current state that the status page and `azimuth top` display: the diagnosis, and a card for
// each node. Pure.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "health/history/record.h"
#include "proxy/group/status/report.h"
#include "proxy/live/collector.h"
#include "proxy/live/diagnosis.h"
#include "proxy/live/setup_facts.h"

namespace azimuth::live {

// One box on the page. It shows a member, a witness (a voting node without a Redis), a proxy, a
// Redis without an azimuth, or all sidecars of one zone.
struct Card {
  std::string id, zone, region;
  NodeRole role = NodeRole::kNone;
  Tone tone = Tone::kGood;
  std::string state;  // a phrase such as "in sync", which can follow "<id> is"
  std::string note;
  std::string server;
  std::string release;       // of azimuth, at a member or witness; empty if unknown
  std::optional<Load> load;  // the load from this node's own clients
  float cpu_percent = 0;
  std::string source;  // the id of the card that this node replicates from
  std::string target;  // for the proxy of a single Redis, the id of that Redis's card
  std::optional<ReplicaLag> lag;
  float stream_rate = 0, stream_wire_rate = 0;  // bytes per second
  bool may_lead = false;
  std::optional<size_t> shard;  // set only for a server of a Redis Cluster
  std::string slots;            // the hash slots, if this is a shard's primary
  std::optional<RedisUsage> usage;
};

struct Region {
  std::string name;
  bool has_primary = false;
  bool here = false;  // the node that serves the page is in this region
  // The round trip from this node to the region's nearest member. Unset for this node's own region.
  std::optional<int64_t> round_trip_ms;
  std::optional<uint64_t> lag_ms;  // the slowest replica's lag, excluding network delay
};

struct Picture {
  std::string name;  // the cluster's name, or else this node's id
  Tone tone = Tone::kGood;
  std::string service, headline;  // copies of the fields of the same names in Diagnosis
  std::vector<Notice> notices;
  std::vector<std::string> notes;  // remarks without advice
  // The cards are sorted by region and zone. Within a zone, the primary and the nodes that
  // replicate from another zone come first. A Redis Cluster's cards are sorted by shard instead.
  std::vector<Card> cards;
  std::vector<Region> regions;   // sorted by name; empty if there is only one region
  std::vector<SetupFact> setup;  // empty outside a cluster
  Load total;
  std::optional<uint64_t> pause_ms;            // how long writes waited for the present primary
  std::optional<history::Record> last_change;  // the change that made the present primary
  Rankings rankings;
  std::vector<std::string> unranked;  // nodes of a release that sends no rankings
};

// Returns a shortened list for messages, such as "a1, b1, c1 and 4 more".
std::string some_of(std::span<const std::string> ids);

// `now` is in Unix time.
Picture picture_of(Instant now, const NodeReport& node, Roster roster, const Collector& collector);

}  // namespace azimuth::live
