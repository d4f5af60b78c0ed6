// A group around one leader, as the tree of tunnels sees it: orders come late, twice and in any
// order, nodes carry them out late, and tell of it late. In virtual time.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "health/replication/tunnel_tree.h"

namespace azimuth::test {

inline constexpr Duration kRound = milliseconds(100);

using Sources = std::map<std::string, std::string>;

struct TreeGroup {
  struct Replica {
    TreeNode known;  // what the leader has of it
    bool alive = true, suspected = false, in_sync = true, leaving = false;
    bool intact = true;
    std::string source;                   // where its tunnel leads
    TreeOrder carried;                    // newest order
    std::vector<TreeOrder> on_their_way;  // to it
    std::uint64_t offset = 1000;
    bool copying = false, waits = false;
    std::uint64_t copies_broken = 0;
    bool stands_still = false;  // carries out no order
  };

  Instant now{1'000'000};
  TunnelTree tree{now};
  TreeSight sight;
  std::map<std::string, Replica> replicas;
  std::vector<TreeChange> changes;  // of the last round

  explicit TreeGroup(std::size_t needed = 1) {
    sight.zone = "a";
    sight.region = "r";
    sight.direct_needed = needed;
  }
  void add(const std::string& id, const std::string& zone, const std::string& region = "r",
           bool in_sync = true) {
    Replica& added = replicas[id];
    added.known.id = id;
    added.known.zone = zone;
    added.known.region = region;
    added.in_sync = in_sync;
  }

  // Carries out what has come, the newest alone.
  void hear(Replica& replica) {
    if (replica.stands_still) return;
    for (const TreeOrder& order : replica.on_their_way) {
      if (order.version <= replica.carried.version) continue;
      replica.carried = order;
      replica.source = order.source;
    }
    replica.on_their_way.clear();
  }
  void tell(Replica& replica) {
    replica.known.heard = true;
    replica.known.in_sync = replica.in_sync;
    replica.known.intact = replica.intact;
    replica.known.leaving = replica.leaving;
    replica.known.copying = replica.copying;
    replica.known.waits = replica.waits;
    replica.known.copies_broken = replica.copies_broken;
    replica.known.offset = replica.offset;
    replica.known.version = replica.carried.version;
    replica.known.source = replica.source;
  }
  void decide() {
    sight.nodes.clear();
    for (auto& [id, replica] : replicas) {
      replica.known.alive = replica.alive && !replica.suspected;
      sight.nodes.push_back(replica.known);
    }
    changes = tree.update(now, sight);
    for (auto& [id, replica] : replicas) {
      const TreeOrder order = tree.order_of(id);
      if (order.version != 0) replica.on_their_way.push_back(order);
    }
  }
  void round() {
    now = now + kRound;
    decide();
    for (auto& [id, replica] : replicas) {
      replica.known.heard = false;  // what it told last is too old
      if (!replica.alive) continue;
      hear(replica);
      tell(replica);
    }
  }
  void pass(Duration how_long) {
    for (const Instant end = now + how_long; now < end;) round();
  }

  std::map<std::string, std::string> sources() const {
    std::map<std::string, std::string> found;
    for (const auto& [id, replica] : replicas) found[id] = replica.source;
    return found;
  }
  // Hops to the primary; 0: none leads there.
  std::size_t depth(const std::string& id) const {
    std::size_t hops = 1;
    for (std::string at = replicas.at(id).source; !at.empty(); at = replicas.at(at).source) {
      if (++hops > replicas.size() + 1 || !replicas.contains(at)) return 0;
    }
    return hops;
  }
  bool fit(const Replica& replica) const {
    return replica.alive && replica.in_sync && !replica.leaving;
  }
};

}  // namespace azimuth::test
