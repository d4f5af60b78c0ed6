// Puts the verdict of placement.h into words, for `status`, `doctor`, the page and the metrics.
// Pure.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "health/operations/findings.h"
#include "router/shard_map.h"

namespace azimuth {

struct PlacementReport {
  // A running node lists `finding` among its findings only in this state. In the others, the layout
  // may be meant, so only `azimuth doctor` lists it.
  static constexpr std::string_view kAtRisk = "at_risk";

  std::string_view state;  // "survives", kAtRisk, "cannot_survive" or "unknown"
  Finding finding;         // never a problem, because clients are served
  // For each zone with a working server, whether `state` is kAtRisk because of that zone.
  std::map<std::string, bool> zones_at_risk = {};
  std::string first_step = {};  // the advice's first step; empty unless `state` is kAtRisk
};

PlacementReport report_placement(const ShardMap& map);

}  // namespace azimuth
