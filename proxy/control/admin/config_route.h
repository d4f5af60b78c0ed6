// The route /config, which shows and changes the cluster's values (conf/cluster_values.h). Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/result.h"
#include "conf/settings.h"
#include "health/config/values.h"
#include "health/operations/node_setup.h"
#include "proxy/control/admin/status_fields.h"
#include "router/topology.h"

namespace azimuth {

// A setting as an operator has written it. Without a value, it is to be unset.
struct TypedValue {
  std::string key;
  std::optional<std::string> value = {};
};

// Checks each key and value by itself. Fails if there is none, or if a key comes twice.
Result<ClusterValues> read_typed_values(const std::vector<TypedValue>& typed);

// Reads the query of POST /config at `node`, such as "durability=quorum&unset=prefer&by=ann@host".
// Nothing proves the name after `by`. It is shortened and made printable.
Result<config::ValuesChange> change_in_query(std::string_view query, const std::string& node);

struct ConfigSight {
  const Settings& settings;  // of a node that is in a cluster
  const ClusterValues& values;
  const NodeSetups& setups;
  const Topology& topology;
  const std::string& remarks;  // the lines that came with the last change at this node
};
// Returns the document of GET /config.
Json config_document(const ConfigSight& sight);

}  // namespace azimuth
