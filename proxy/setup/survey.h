// What the cluster that a token names says of itself. Asking leaves no trace there. Blocks; owned
// by the main thread.
#pragma once

#include <vector>

#include "health/gossip/gossip.h"
#include "proxy/group/network/node_probe.h"
#include "proxy/setup/token.h"

namespace azimuth::setup {

struct Survey {
  Endpoint answered;              // one of the token's nodes
  std::vector<NodeRecord> nodes;  // all that it knows, dead ones too
  NodeRecord primary;
  PeerAccess access;
};

// Throws a Refusal unless a node answers by TCP and UDP, and its cluster has a primary.
Survey survey_cluster(const Token& token);

// The peer addresses of the living members that the token's first node knows, which is asked at
// `local`. Empty if that node does not run.
std::vector<Endpoint> living_members(const Token& token, const Endpoint& local);

// Throws a Refusal if a certificate that the token names is missing or faulty on this machine.
void check_certificates(const std::vector<SettingsError>& errors);

}  // namespace azimuth::setup
