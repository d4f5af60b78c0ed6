#include "health/shards/placement.h"

#include <algorithm>
#include <optional>
#include <set>
#include <string_view>
#include <utility>

namespace azimuth {
namespace {

bool is_usable_replica(const ShardServer& server) {
  return server.online && server.linked && !server.diverged && server.electable &&
         server.endpoint.port != 0;
}

// Plans the steps on a model of the cluster. First every shard gets a second zone, and then the
// primaries are spread. Requires enough zones for a layout that survives.
class PlacementPlanner {
 public:
  PlacementPlanner(const ShardMap& map, const Placement& placement)
      : map_(map), per_zone_max_(placement.primaries_per_zone_max()), shards_(map.shards.size()) {
    for (const auto& [name, zone] : placement.zones) {
      zones_[name].confined = zone.confined.size();
      confined_.insert(confined_.end(), zone.confined.begin(), zone.confined.end());
    }
    for (std::size_t i = 0; i < map.shards.size(); ++i) {
      if (!map.shards[i].slots.empty()) add_shard(i);
    }
    add_donors();
  }

  std::vector<Placement::Step> plan() && {
    for (const std::size_t shard : confined_) give_second_zone(shard);
    for (auto& [name, zone] : zones_) {
      while (zone.leads.size() > per_zone_max_) {
        if (!relieve(name)) make_way_out(zone);
      }
    }
    for (const std::size_t shard : promoted_) {
      const Copy& leader = shards_[shard].leader;
      if (leader.server != &map_.shards[shard].primary)
        add_step(Placement::Step::Kind::kFailover, shard, leader);
    }
    std::ranges::stable_sort(steps_, {}, &Placement::Step::kind);
    return std::move(steps_);
  }

 private:
  struct Copy {
    std::string_view zone;
    const ShardServer* server = nullptr;  // null for a server that is yet to be added
  };
  struct PlannedShard {
    std::vector<Copy> copies;  // the primary, and the usable replicas
    Copy leader;               // the copy that is the primary after all steps
    bool promoted = false;
  };
  // A server that may be given to another shard. A spare belongs to no shard.
  struct Donor {
    const ShardServer* server = nullptr;
    std::optional<std::size_t> shard;
  };
  struct PlannedZone {
    std::vector<std::size_t> leads;  // the shards whose leader is here
    std::size_t confined = 0;        // how many of those still lack a second zone
    std::vector<Donor> donors;       // the best one last
  };

  void add_shard(std::size_t index) {
    const Shard& shard = map_.shards[index];
    PlannedShard& planned = shards_[index];
    planned.leader = planned.copies.emplace_back(Copy{shard.primary.zone, &shard.primary});
    zones_.at(shard.primary.zone).leads.push_back(index);
    for (const ShardServer& replica : shard.replicas) {
      if (is_usable_replica(replica)) planned.copies.push_back({replica.zone, &replica});
    }
  }

  // A spare is the best donor, and then a replica in its primary's zone. A primary without slots
  // that has replicas is no spare, because it is about to become a shard.
  void add_donors() {
    for (const bool beside_primary : {false, true}) {
      for (std::size_t i = 0; i < shards_.size(); ++i) {
        const Copy& primary = shards_[i].leader;
        for (const Copy& copy : shards_[i].copies) {
          if (copy.server != primary.server && (copy.zone == primary.zone) == beside_primary)
            zones_.at(copy.zone).donors.push_back({copy.server, i});
        }
      }
    }
    for (const Shard& shard : map_.shards) {
      const ShardServer& spare = shard.primary;
      if (!shard.slots.empty() || !shard.replicas.empty() || spare.zone.empty()) continue;
      if (is_usable_replica(spare)) zones_.at(spare.zone).donors.push_back({&spare, {}});
    }
  }

  // Removes the donor from its shard, unless the shard needs it as its leader or its second zone.
  bool release(const Donor& donor) {
    if (!donor.shard) return true;
    PlannedShard& shard = shards_[*donor.shard];
    const auto is_second_zone = [&](const Copy& each) {
      return each.server != donor.server && each.zone != shard.leader.zone;
    };
    if (shard.leader.server == donor.server) return false;
    if (donor.server->zone != shard.leader.zone &&
        std::ranges::none_of(shard.copies, is_second_zone))
      return false;
    std::erase_if(shard.copies, [&](const Copy& each) { return each.server == donor.server; });
    return true;
  }

  const ShardServer* take_donor(std::string_view zone) {
    for (std::vector<Donor>& donors = zones_.at(zone).donors; !donors.empty();) {
      const Donor donor = donors.back();
      donors.pop_back();
      if (release(donor)) return donor.server;
    }
    return nullptr;
  }

  // Gives the shard a replica in one of `zones`. A new server goes where the fewest primaries are.
  // A donor comes from the zone with the most confined shards, which cannot use it themselves.
  Copy give_replica(std::size_t shard, std::vector<std::string_view> zones) {
    std::ranges::stable_sort(zones, {}, [this](std::string_view each) { return load(each); });
    Copy copy{zones.front()};
    std::ranges::stable_sort(zones, std::greater(),
                             [this](std::string_view each) { return zones_.at(each).confined; });
    for (auto each = zones.begin(); each != zones.end() && copy.server == nullptr; ++each) {
      if (const ShardServer* const donor = take_donor(*each)) copy = {*each, donor};
    }
    using Kind = Placement::Step::Kind;
    add_step(copy.server != nullptr ? Kind::kReplicate : Kind::kAdd, shard, copy);
    return shards_[shard].copies.emplace_back(copy);
  }

  void give_second_zone(std::size_t shard) {
    const std::string_view own = shards_[shard].leader.zone;
    std::vector<std::string_view> others;
    for (const auto& [name, zone] : zones_) {
      if (name != own) others.push_back(name);
    }
    give_replica(shard, std::move(others));
    --zones_.at(own).confined;
  }

  // Gives one of the zone's shards a replica in a zone that has room for another primary.
  void make_way_out(const PlannedZone& full) {
    std::vector<std::string_view> with_room;
    for (const auto& [name, zone] : zones_) {
      if (zone.leads.size() < per_zone_max_) with_room.push_back(name);
    }
    const std::size_t shard = full.leads.back();
    promote(shard, give_replica(shard, std::move(with_room)));
  }

  // Moves one primary out of `zone`, and returns whether that was possible. If all replicas are in
  // full zones, one of those passes a primary on first: an augmenting path, as in a matching. The
  // path is a shortest one, so that an operator who asks again after each step is not led in a
  // circle. A full zone holds nearly half of the primaries, so at most three zones are full, and at
  // most two moves need this search.
  bool relieve(std::string_view zone) {
    for (int detours = 0; detours < 3; ++detours) {
      std::set<std::string_view> visited;
      if (move_primary_out(zone, detours, visited)) return true;
    }
    return false;
  }

  bool move_primary_out(std::string_view zone, int detours, std::set<std::string_view>& visited) {
    visited.insert(zone);
    const std::vector<std::size_t>& leads = zones_.at(zone).leads;
    for (auto shard = leads.rbegin(); shard != leads.rend(); ++shard) {
      const Copy best = std::ranges::min(shards_[*shard].copies, {},
                                         [this](const Copy& each) { return load(each.zone); });
      if (load(best.zone) >= per_zone_max_) continue;
      promote(*shard, best);
      return true;
    }
    if (detours == 0) return false;
    for (const std::size_t shard : leads) {
      for (const Copy& copy : shards_[shard].copies) {
        if (visited.contains(copy.zone) || !move_primary_out(copy.zone, detours - 1, visited))
          continue;
        promote(shard, copy);
        return true;
      }
    }
    return false;
  }

  void promote(std::size_t shard, Copy heir) {
    std::vector<std::size_t>& leads = zones_.at(shards_[shard].leader.zone).leads;
    leads.erase(std::find(leads.rbegin(), leads.rend(), shard).base() - 1);
    zones_.at(heir.zone).leads.push_back(shard);
    shards_[shard].leader = heir;
    if (!std::exchange(shards_[shard].promoted, true)) promoted_.push_back(shard);
  }

  std::size_t load(std::string_view zone) const { return zones_.at(zone).leads.size(); }

  void add_step(Placement::Step::Kind kind, std::size_t shard, const Copy& copy) {
    steps_.push_back({kind, shard, std::string(copy.zone),
                      copy.server != nullptr ? copy.server->endpoint : Endpoint{}});
  }

  const ShardMap& map_;
  const std::size_t per_zone_max_;
  std::vector<PlannedShard> shards_;  // by index in the map; without copies if it has no slots
  std::map<std::string_view, PlannedZone> zones_;
  std::vector<std::size_t> confined_;
  std::vector<std::size_t> promoted_;  // in the order that makes room before it is needed
  std::vector<Placement::Step> steps_;
};

// What the verdict needs beyond the fields of Placement.
struct PlacementCensus {
  std::set<std::string_view> zones;  // including the zones whose servers have all failed
  std::vector<Endpoint> failed_unplaced;
  bool has_replica = false;
  bool shard_down = false;
};

// `needed` is true for a primary with slots, and for its replicas that may be elected.
void count_server(const ShardServer& server, bool needed, Placement& out, PlacementCensus& census) {
  if (server.endpoint.port == 0 && !server.online) return;  // nobody can start it again
  if (!server.online) out.failed.push_back(server.endpoint);
  if (server.online && !server.linked) out.unlinked.push_back(server.endpoint);
  if (server.zone.empty()) {
    if (!server.online) census.failed_unplaced.push_back(server.endpoint);
    if (server.online && needed) out.unplaced.push_back(server.endpoint);
    return;
  }
  census.zones.insert(server.zone);
  if (server.online) out.zones.try_emplace(server.zone);
}

void count_shard(const Shard& shard, std::size_t index, Placement& out, PlacementCensus& census) {
  const bool votes = !shard.slots.empty();
  count_server(shard.primary, votes, out, census);
  for (const ShardServer& replica : shard.replicas) {
    if (!replica.electable) continue;
    count_server(replica, votes, out, census);
    census.has_replica = census.has_replica || votes;
  }
  if (!votes) return;
  ++out.primaries;
  census.shard_down = census.shard_down || !shard.primary.online;
  Placement::Zone& zone = out.zones[shard.primary.zone];
  ++zone.primaries;
  const auto is_elsewhere = [&](const ShardServer& each) {
    return is_usable_replica(each) && each.zone != shard.primary.zone;
  };
  if (std::ranges::none_of(shard.replicas, is_elsewhere)) zone.confined.push_back(index);
}

Placement::Verdict placement_verdict(const Placement& placement, const PlacementCensus& census) {
  using Verdict = Placement::Verdict;
  const auto fit_in = [&](std::size_t zones) {
    return zones * placement.primaries_per_zone_max() >= placement.primaries;
  };
  if (census.shard_down || placement.primaries == 0) return Verdict::kShardDown;
  if (!placement.unplaced.empty()) return Verdict::kZonesUnknown;
  if (!fit_in(census.zones.size())) {
    // A failed server may be in a further zone.
    if (!census.failed_unplaced.empty()) return Verdict::kZonesUnknown;
    if (census.zones.size() == 1) return Verdict::kOneZone;
    return placement.primaries_per_zone_max() == 0 ? Verdict::kTooFewShards : Verdict::kTooFewZones;
  }
  if (!census.has_replica) return Verdict::kNoReplicas;
  if (!fit_in(placement.zones.size())) return Verdict::kZoneDown;
  const auto is_at_risk = [&](const auto& each) { return placement.is_at_risk(each.second); };
  return std::ranges::any_of(placement.zones, is_at_risk) ? Verdict::kAtRisk : Verdict::kSurvives;
}

}  // namespace

Placement judge_placement(const ShardMap& map) {
  using Verdict = Placement::Verdict;
  Placement out;
  PlacementCensus census;
  census.shard_down = map.from_minority;
  for (std::size_t i = 0; i < map.shards.size(); ++i) count_shard(map.shards[i], i, out, census);
  for (const ShardServer& each : map.replaced) count_server(each, false, out, census);
  for (const std::string_view zone : census.zones) {
    if (!out.zones.contains(std::string(zone))) out.zones_down.emplace_back(zone);
  }
  out.verdict = placement_verdict(out, census);
  if (out.verdict == Verdict::kAtRisk) out.steps = PlacementPlanner(map, out).plan();
  if (out.verdict == Verdict::kShardDown || out.verdict == Verdict::kZonesUnknown)
    out.zones.clear();
  if (out.verdict == Verdict::kZonesUnknown && out.unplaced.empty())
    out.unplaced = std::move(census.failed_unplaced);
  return out;
}

}  // namespace azimuth
