// Inspects the network before a node is set up: probes the cluster that a join token names, and
// finds this machine's addresses. Probing changes nothing in the cluster. The functions block, and
// run on the main thread.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "conf/endpoint.h"
#include "health/gossip/gossip.h"
#include "proxy/group/network/node_probe.h"
#include "proxy/setup/token.h"

namespace azimuth::setup {

struct Survey {
  Endpoint answered;              // the address in the token at which a node answered
  std::vector<NodeRecord> nodes;  // all nodes known to the answering node, even dead ones
  NodeRecord primary;
  PeerAccess access;
};

// Returns what a link to the token's cluster needs. Throws a Refusal if a certificate is missing.
PeerAccess access_of(const Token& token);

// Probes the nodes that `token` lists, and returns what one of them knows about the cluster. Throws
// a Refusal unless a node answers by TCP and UDP, and its cluster has a primary.
Survey survey_cluster(const Token& token);

// Asks the local node, at the address `local`, for the peer addresses of the other live members.
// The result is empty if the local node is not running.
std::vector<Endpoint> living_members(const Token& token, const Endpoint& local);

// Throws a Refusal if there are `errors` about certificates that the other members use. The message
// offers `other_way`, unless that is empty.
void check_certificates(const std::vector<SettingsError>& errors,
                        const std::string& other_way = {});

// --- this machine's addresses; nothing here sends a packet ---------------------------------------

// Guesses the address at which other machines reach this one. Prefers the default route's
// interface, and IPv4 over IPv6. Falls back to 127.0.0.1.
std::string likely_address();
// Whether other machines can reach this one by both IP versions, judged by its addresses.
bool has_ipv4_and_ipv6();
// The address from which this machine sends to `peer`; likely_address() if there is no route.
std::string address_towards(const Endpoint& peer);
// Whether `endpoint` is an address of this machine. Also true for a name that does not resolve.
bool is_this_machine(const Endpoint& endpoint);
// Resolves `name` to one numeric address, or returns nullopt if the lookup fails. Among several
// addresses, prefers one in the same family (IPv4 or IPv6) as `usual`, and then a routable one.
// `usual` holds the address that this machine would advertise by default.
std::optional<Endpoint> likely_address_of(const Endpoint& name, const Endpoint& usual);
// Whether `endpoint` can be bound for both TCP and UDP.
bool is_free(const Endpoint& endpoint);
// Throws a Refusal if `endpoint` cannot be bound for TCP and, if `udp` is set, for UDP. A non-empty
// `way_out` replaces the default advice in the message.
void check_free(const Endpoint& endpoint, bool udp, const std::string& way_out = {});

}  // namespace azimuth::setup
