// Writes the part of /status that describes a Redis Cluster. Pure.
#pragma once

#include <string>

#include "proxy/control/admin/status_fields.h"
#include "proxy/group/status/report.h"

namespace azimuth {

// `home` is the endpoint of the home server, or empty.
Json shards_json(const ShardsReport& report, const std::string& home);

}  // namespace azimuth
