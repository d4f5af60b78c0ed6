#include "health/shards/placement_report.h"

#include <algorithm>
#include <format>
#include <utility>
#include <vector>

#include "conf/text.h"
#include "health/base/why.h"
#include "health/shards/placement.h"
#include "health/shards/redis_cli.h"

namespace azimuth {
namespace {

Finding zone_loss(std::string text, std::string advice = {}) {
  Finding finding = warning_of("zone_loss", "shards", std::move(text), std::move(advice));
  if (finding.advice.empty()) finding.level = Finding::Level::kOk;
  return finding;
}

std::string endpoints_text(const std::vector<Endpoint>& endpoints) {
  std::vector<std::string> names;
  names.reserve(endpoints.size());
  for (const Endpoint& each : endpoints) names.push_back(to_string(each));
  return listed(first_few(std::move(names)));
}

bool has_any_zone(const Shard& shard) {
  const auto has_zone = [](const ShardServer& each) { return !each.zone.empty(); };
  return has_zone(shard.primary) || std::ranges::any_of(shard.replicas, has_zone);
}

// Only a user who has given some zones is warned of the missing ones.
Finding unknown_zones_finding(const ShardMap& map, const Placement& placement) {
  const std::string text =
      "azimuth cannot tell whether this Redis Cluster survives the loss of a zone, because ";
  if (std::ranges::none_of(map.shards, has_any_zone))
    return zone_loss(text + "shards.nodes gives no server's zone");
  return zone_loss(text + "it knows no zone for " + endpoints_text(placement.unplaced),
                   "list each server with its zone in shards.nodes, and restart this node. Remove "
                   "a retired server with CLUSTER FORGET");
}

Finding impossible_layout_finding(const Placement& placement) {
  using Verdict = Placement::Verdict;
  const std::string text =
      "this Redis Cluster is not safe from the loss of a zone, and no failover changes that: ";
  const std::string if_needed = "if it must be safe, ";
  if (placement.verdict == Verdict::kOneZone) {
    return zone_loss("all servers of this Redis Cluster are in zone " +
                     placement.zones.begin()->first + ", so it does not survive that zone's loss");
  }
  if (placement.verdict == Verdict::kNoReplicas) {
    return zone_loss(text + "no shard has a replica that may be elected",
                     if_needed +
                         "give each shard a replica in another zone, with "
                         "cluster-replica-no-failover off");
  }
  const std::string votes = text + "an election needs over half of the primaries, and ";
  if (placement.verdict == Verdict::kTooFewShards) {
    return zone_loss(
        std::format("{}there {}", votes, placement.primaries == 1 ? "is only one" : "are only two"),
        if_needed + "run three shards in three zones");
  }
  return zone_loss(
      std::format("{}with so few zones, one always holds at least half of the {}", votes,
                  placement.primaries),
      if_needed + (placement.primaries == 4
                       ? "run three or five shards in three zones, or these four in four zones"
                       : "add servers in a third zone"));
}

std::string zone_risk_text(const ShardMap& map, const Placement& placement, const std::string& name,
                           const Placement::Zone& zone) {
  std::vector<std::string> causes;
  if (placement.stops_elections(zone)) {
    causes.push_back(std::format(
        "every shard, because it holds {} of the {} primaries, and an election needs {}",
        zone.primaries, placement.primaries, placement.primaries / 2 + 1));
  }
  std::vector<SlotRange> slots;
  for (const std::size_t index : zone.confined)
    slots.insert(slots.end(), map.shards[index].slots.begin(), map.shards[index].slots.end());
  if (!slots.empty()) {
    causes.push_back("the slots " + slots_text(slots) +
                     ", which have no usable replica in another zone");
  }
  return "the loss of zone " + name + " would stop " + joined(causes, "; it would also stop ");
}

std::string placement_step_text(const ShardMap& map, const Placement::Step& step) {
  using Kind = Placement::Step::Kind;
  const ShardServer& primary = map.shards[step.shard].primary;
  const std::string replica =
      std::format("replica of {} in zone {}", to_string(primary.endpoint), step.zone);
  if (step.kind == Kind::kAdd) return "add a " + replica;
  if (step.server.port == 0) return "run CLUSTER FAILOVER at the new " + replica;
  const std::string words = step.kind == Kind::kFailover
                                ? "CLUSTER FAILOVER"
                                : "CLUSTER REPLICATE " + shell_word(primary.id);
  return "run " + redis_cli_command(step.server, words);
}

// Returns how to make the existing servers usable again, or "" if all are.
std::string repair_text(const Placement& placement) {
  std::vector<std::string> repairs;
  if (!placement.failed.empty())
    repairs.push_back("bring back " + endpoints_text(placement.failed));
  if (!placement.unlinked.empty()) {
    repairs.push_back("wait until " + endpoints_text(placement.unlinked) +
                      " can replicate, or mend what Redis's log says there");
  }
  return repairs.empty() ? "" : joined(repairs, ", ") + ", and run `azimuth status` again";
}

// Returns the steps in words. Repairs come first, because they move no data.
std::vector<std::string> placement_steps(const ShardMap& map, const Placement& placement) {
  std::vector<std::string> steps;
  if (std::string repair = repair_text(placement); !repair.empty())
    steps.push_back(std::move(repair));
  for (const Placement::Step& each : placement.steps)
    steps.push_back(placement_step_text(map, each));
  if (placement.steps.empty()) steps.emplace_back("add servers in another zone");
  return steps;
}

std::string placement_advice(const Placement& placement, std::vector<std::string> steps) {
  std::string advice;
  if (!repair_text(placement).empty()) {
    advice = steps.front() + ". If that is not possible, ";
    steps.erase(steps.begin());
  }
  advice += joined(first_few(std::move(steps)), ", then ");
  const auto moves_data = [](const Placement::Step& each) {
    return each.kind != Placement::Step::Kind::kFailover;
  };
  if (placement.steps.size() > 1 && std::ranges::any_of(placement.steps, moves_data))
    advice += ". After each step, wait until that replica has loaded its copy";
  return advice;
}

PlacementReport report_zone_risk(const ShardMap& map, const Placement& placement) {
  PlacementReport report{PlacementReport::kAtRisk, {}};
  std::vector<std::string> risks;
  if (placement.verdict == Placement::Verdict::kZoneDown)
    risks.push_back("no server is left in zone " + listed(first_few(placement.zones_down)));
  for (const auto& [name, zone] : placement.zones) {
    if (!placement.is_at_risk(zone)) continue;
    report.zones_at_risk[name] = true;
    risks.push_back(zone_risk_text(map, placement, name, zone));
  }
  std::vector<std::string> steps = placement_steps(map, placement);
  report.first_step = steps.front();
  report.finding = zone_loss(joined(first_few(std::move(risks)), "; "),
                             placement_advice(placement, std::move(steps)));
  return report;
}

PlacementReport report_placement_verdict(const ShardMap& map, const Placement& placement) {
  using Verdict = Placement::Verdict;
  switch (placement.verdict) {
    case Verdict::kShardDown:
      return {"unknown", zone_loss("the zones are not judged until all slots are served")};
    case Verdict::kZonesUnknown:
      return {"unknown", unknown_zones_finding(map, placement)};
    case Verdict::kOneZone:
    case Verdict::kTooFewShards:
    case Verdict::kTooFewZones:
    case Verdict::kNoReplicas:
      return {"cannot_survive", impossible_layout_finding(placement)};
    case Verdict::kZoneDown:
    case Verdict::kAtRisk:
      return report_zone_risk(map, placement);
    case Verdict::kSurvives:
      break;
  }
  return {"survives",
          zone_loss(std::format("this Redis Cluster survives the loss of any one of its {} zones",
                                placement.zones.size()))};
}

}  // namespace

PlacementReport report_placement(const ShardMap& map) {
  const Placement placement = judge_placement(map);
  PlacementReport report = report_placement_verdict(map, placement);
  for (const auto& [name, zone] : placement.zones) report.zones_at_risk.try_emplace(name, false);
  return report;
}

}  // namespace azimuth
