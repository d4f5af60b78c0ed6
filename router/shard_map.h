// A snapshot of a Redis Cluster: its servers, and which of them serves each slot.
//
// Invariant: a map is built by the control thread and never changed afterwards. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "conf/endpoint.h"

namespace azimuth {

struct ShardServer {
  std::string id;         // the server's node id in the cluster
  Endpoint endpoint;      // the announced address, with the host filled in if it was missing
  std::string address;    // numeric "host:port" that `endpoint` resolves to; empty: unresolved
  std::string zone;       // the server's availability zone; empty if unknown
  bool online = true;     // false if the cluster considers the server failed
  bool diverged = false;  // true for a replica that has failed to apply a write (invariant I15)
  bool electable = true;  // false if the server has cluster-replica-no-failover
  bool linked = true;     // false for a replica that stays without a link to its living primary
  // It has no slots, has been failed for long, and is not in the settings
  // (health/shards/README.md).
  bool gone = false;

  friend bool operator==(const ShardServer&, const ShardServer&) = default;
};

struct SlotRange {
  std::uint16_t first = 0;
  std::uint16_t last = 0;  // inclusive

  friend bool operator==(const SlotRange&, const SlotRange&) = default;
};

std::size_t count_slots(const std::vector<SlotRange>& ranges);
// Formats slot ranges for display, such as "0-99, 205" or "none". A long list is abbreviated.
std::string slots_text(const std::vector<SlotRange>& ranges);

struct Shard {
  ShardServer primary;
  std::vector<ShardServer> replicas;
  std::vector<SlotRange> slots;  // ascending; empty for a primary that has just joined

  friend bool operator==(const Shard&, const Shard&) = default;
};

struct ShardMap {
  std::vector<Shard> shards;  // sorted by first slot; shards without slots come last
  // Failed primaries that no longer own any slots, usually because a failover has replaced them.
  // They may come back as replicas.
  std::vector<ShardServer> replaced = {};
  // The map comes from a server that cannot reach a majority of the primaries. So it may not show
  // which servers the majority has marked as failed.
  bool from_minority = false;
  bool writes_need_replicas = false;  // Some server has min-replicas-to-write.

  // Returns an index into `shards`, or nothing if the slot is unassigned. Too slow for the data
  // path.
  std::optional<std::size_t> shard_of(std::uint16_t slot) const;
  std::vector<SlotRange> unassigned() const;

  friend bool operator==(const ShardMap&, const ShardMap&) = default;
};

}  // namespace azimuth
