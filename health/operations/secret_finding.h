// Reports secrets that could not be renewed: their files have changed, but the node has refused
// the new ones. A secret is a certificate, a password, the cluster key or a folder of users. Pure.
#pragma once

#include <string>

#include "health/operations/findings.h"
#include "health/operations/node_setup.h"

namespace azimuth {

// Warns of this node's `secret`, such as "listen.0" or "cluster.key_file". `fault` says what is
// wrong with its files.
Finding secret_refused(const std::string& secret, const std::string& fault);
// Returns a warning for each node of `setups` that has refused a secret, except the node `self`.
Findings secrets_refused_elsewhere(const NodeSetups& setups, const std::string& self);

}  // namespace azimuth
