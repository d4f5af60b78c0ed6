// Formats the JSON of GET /config (config_route.h) as the output of `azimuth config`. The node may
// be of a later release. Control characters in the JSON never reach the terminal. Pure.
#pragma once

#include <string>

#include "conf/settings.h"
#include "proxy/control/admin/status_fields.h"

namespace azimuth {

// Returns a table of all settings. Each override has a row below its setting.
std::string config_text(const Json& document);

// Says what `change` has done, and where it has no effect. `before` and `after` are the documents
// from before and after it.
std::string config_change_text(const ClusterValues& change, const Json& before, const Json& after);

}  // namespace azimuth
