// What the network shows before a node is set up: the cluster that a token names, and this
// machine's addresses. Asking leaves no trace in the cluster. Blocks; owned by the main thread.
#pragma once

#include <string>
#include <vector>

#include "conf/endpoint.h"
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

// --- this machine's addresses; nothing here sends a packet ---------------------------------------

// The address that other machines most likely reach: that of the default route's interface, or of
// any other; IPv4 before IPv6; 127.0.0.1 if there is none.
std::string likely_address();
// The address from which this machine sends to `peer`; likely_address() if there is no route.
std::string address_towards(const Endpoint& peer);
// Also true for a name that does not resolve.
bool is_this_machine(const Endpoint& endpoint);
// Throws a Refusal if a node could not listen there by TCP, or with `udp` by UDP.
void check_free(const Endpoint& endpoint, bool udp, const std::string& way_out = {});

}  // namespace azimuth::setup
