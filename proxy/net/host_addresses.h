// Chooses among the addresses of a host name: which one to dial, to bind, or to announce.
//
// Invariants: a numeric address or a UNIX path is always chosen as it is, without a system call.
// Among equally suitable addresses the resolver's order decides. The functions that take an
// Endpoint block during the DNS lookup, and return the resolver's message if the lookup fails.
// Owned by the calling thread.
#pragma once

#include <vector>

#include "conf/endpoint.h"
#include "conf/instant.h"
#include "conf/result.h"
#include "proxy/net/socket.h"

namespace azimuth {

// Returns the address of `server` that first accepts a connection, and closes that connection. If
// an address does not respond within 250 ms, the next one is tried in parallel (RFC 8305). It is no
// error if none accepts within `patience`. The result is then an address that refused the
// connection, or else the first address, and the caller's own attempt to connect will report the
// cause.
Result<SocketAddress> address_to_dial(const Endpoint& server, Duration patience = seconds(2));

// Resolves `listener`, and returns the first of its addresses that belongs to this machine. If none
// does, returns the first address.
Result<SocketAddress> address_to_bind(const Endpoint& listener);
// Like address_to_bind(), but for the name "localhost" it returns both the IPv4 and the IPv6
// loopback address, where this machine has both. The list is never empty.
Result<std::vector<SocketAddress>> addresses_to_bind(const Endpoint& listener);
// Returns true if the IP address belongs to this machine, and the machine supports its IP version.
// The port is ignored.
bool can_bind(const SocketAddress& address);

// Chooses the address to announce for a socket that is bound to `bound`. Returns the entry of
// `addresses` at which other machines are most likely to reach that socket. Behind NAT, the result
// need not be an address of this machine. `addresses` must not be empty.
SocketAddress address_to_announce(const std::vector<SocketAddress>& addresses,
                                  const SocketAddress& bound);
Result<SocketAddress> address_to_announce(const Endpoint& advertise, const Endpoint& listener);

// Filters the resolved `addresses` of a seed node, keeping those with the same IP version as this
// node's `announced` address. For example, an IPv6-only seed could not reach a node that announces
// an IPv4 address. If no address has the right version, returns all addresses.
std::vector<SocketAddress> addresses_to_gossip_with(std::vector<SocketAddress> addresses,
                                                    const SocketAddress& announced);

// Whether `address` is an IP address that is neither loopback nor IPv6 link-local.
bool is_routable(const SocketAddress& address);

}  // namespace azimuth
