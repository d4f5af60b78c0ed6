#include "proxy/control/admin/status_shards.h"

namespace azimuth {
namespace {

Json placement_json(const PlacementReport& placement) {
  Json at_risk = Json::array();
  for (const auto& [zone, is_at_risk] : placement.zones_at_risk) {
    if (is_at_risk) at_risk.push_back(zone);
  }
  return {{"state", placement.state},
          {"zones_at_risk", at_risk},
          {"finding", findings_json({placement.finding}).front()}};
}

}  // namespace

Json shards_json(const ShardsReport& report, const std::string& home) {
  Json list = Json::array();
  for (const ShardsReport::Server& each : report.servers) {
    const Json server = {{"id", each.id},
                         {"endpoint", each.endpoint},
                         {"address", each.address},
                         {"zone", each.zone},
                         {"online", each.trouble.empty()},
                         {"requests", each.counts.requests},
                         {"redirects", each.counts.redirects},
                         {"losses", each.counts.losses}};
    if (!each.primary) {
      list.back()["replicas"].push_back(server);
      continue;
    }
    Json slots = Json::array();
    for (const SlotRange range : report.slots[each.shard])
      slots.push_back({range.first, range.last});
    list.push_back({{"slots", slots},
                    {"slot_count", count_slots(report.slots[each.shard])},
                    {"primary", server},
                    {"replicas", Json::array()}});
  }
  return {{"home", home},
          {"near", report.near},
          {"slots_served", report.slots_served},
          {"troubles", report.troubles},
          {"placement", placement_json(report.placement)},
          {"list", list}};
}

}  // namespace azimuth
