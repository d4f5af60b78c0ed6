// Compares the setups of a cluster's nodes with each other, and with the cluster's values.
//
// Invariants: every finding is a warning, because a rolling change passes through each of them.
// Several nodes with one difference make one finding. Its advice names the word for
// cluster.meant_differences, which takes a node or a port out of that comparison. Pure.
#pragma once

#include <array>
#include <string>
#include <string_view>
#include <vector>

#include "health/operations/findings.h"
#include "health/operations/node_setup.h"

namespace azimuth {

// The names of the findings that setup_findings() returns.
inline constexpr std::array<std::string_view, 7> kSetupFindingNames = {
    "weaker_port",    "settings_differ", "tls_differs",  "releases_differ",
    "values_ignored", "awaits_restart",  "meant_unknown"};

// Returns the same findings at each node that knows the same `setups` and `values`.
Findings setup_findings(const NodeSetups& setups, const ClusterValues& values);

// Reports the `keys` that a reload could not apply at a node outside a cluster.
Finding awaits_restart(const std::vector<std::string>& keys);

// These report a settings file that was edited and not reloaded. Only the node itself knows that.
// The file differs in `keys`, or has a `fault` that would stop the next start.
Finding awaits_reload(const std::vector<std::string>& keys);
Finding unusable_edit(const std::string& fault);

}  // namespace azimuth
