// What the cluster that a token names says of itself. Asking leaves no trace there. Blocks; owned
// by the main thread.
#pragma once

#include <vector>

#include "health/gossip/gossip.h"
#include "proxy/setup/token.h"

namespace azimuth::setup {

struct Survey {
  Endpoint answered;              // one of the token's nodes
  std::vector<NodeRecord> nodes;  // all that it knows, dead ones too
  NodeRecord primary;
};

// Throws a Refusal unless a node answers by TCP and UDP, and its cluster has a primary.
Survey survey_cluster(const Token& token);

}  // namespace azimuth::setup
