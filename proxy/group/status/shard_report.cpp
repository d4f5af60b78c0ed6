#include "proxy/group/status/shard_report.h"

#include <utility>

#include "proxy/base/log.h"

namespace azimuth {

ShardsReport report_shards(const ShardMap& map, std::map<std::string, std::string> troubles,
                           ShardCounts::ByServer counts) {
  ShardsReport report;
  report.troubles = std::move(troubles);
  const auto add = [&](const ShardServer& server, bool primary) {
    const std::string endpoint = server.endpoint.port == 0 ? server.id : to_string(server.endpoint);
    std::string trouble = server.online ? "" : "the cluster counts it as failed";
    if (report.troubles.contains(endpoint)) trouble = report.troubles.at(endpoint);
    report.servers.push_back({report.slots.size(), primary, server.id, endpoint, server.address,
                              server.zone, trouble, counts[server.id]});
  };
  if (const std::vector<SlotRange> gaps = map.unassigned(); !gaps.empty()) {
    report.why = "the cluster is not whole: no server has the slots " + slots_text(gaps);
  }
  for (const Shard& shard : map.shards) {
    add(shard.primary, true);
    if (const ShardsReport::Server& primary = report.servers.back(); primary.trouble.empty()) {
      report.slots_served += count_slots(shard.slots);
    } else if (report.why.empty() && !shard.slots.empty()) {
      report.why = "the slots " + slots_text(shard.slots) + " are at " + primary.endpoint + ": " +
                   primary.trouble;
    }
    for (const ShardServer& replica : shard.replicas) add(replica, false);
    report.slots.push_back(shard.slots);
  }
  if (!report.why.empty()) {
    report.why +=
        ". With cluster-require-full-coverage, all shards refuse commands until that ends";
  }
  return report;
}

void log_map_change(const ShardMap& before, const ShardMap& now) {
  const std::vector<SlotRange> gaps = now.unassigned();
  const bool gaps_changed = gaps != before.unassigned();
  if (gaps_changed || now.shards.size() != before.shards.size()) {
    log_info("shards_map", {{"shards", now.shards.size()}, {"unassigned", count_slots(gaps)}});
  }
  if (gaps_changed && !gaps.empty()) {
    log_warning("shards_not_whole", {{"reason", "no server has the slots " + slots_text(gaps)}});
  }
  for (const Shard& shard : now.shards) {
    const auto index = shard.slots.empty() ? std::nullopt : before.shard_of(shard.slots[0].first);
    if (!index) continue;
    const Shard& old = before.shards[*index];
    for (const ShardServer& replica : old.replicas) {
      if (replica.id != shard.primary.id) continue;
      log_info("shards_failover", {{"slots", slots_text(shard.slots)},
                                   {"primary", to_string(shard.primary.endpoint)},
                                   {"former", to_string(old.primary.endpoint)}});
    }
  }
}

}  // namespace azimuth
