// What the status page and `azimuth top` say of a cluster's setup: its durability, its last backup
// and its certificates. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "health/operations/node_setup.h"

namespace azimuth::live {

// A fact has no tone, because the findings report whatever needs attention.
struct SetupFact {
  std::string label;   // such as "Last backup"
  std::string value;   // such as "3 hours ago"
  std::string detail;  // may be empty
};

// Leaves out a fact that no node reports, such as the certificates of a cluster without TLS.
std::vector<SetupFact> setup_facts(const NodeSetups& setups, std::uint64_t now_unix_s);

}  // namespace azimuth::live
