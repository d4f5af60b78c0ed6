// Chooses among the addresses of a host name: which one to dial, to bind, or to announce.
//
// Invariants: a numeric address or a UNIX path is always chosen as it is, without a system call.
// Among equally suitable addresses the resolver's order decides. The functions that take an
// Endpoint block for the name server, and their error is the resolver's reason. Owned by the
// calling thread.
#pragma once

#include <vector>

#include "conf/endpoint.h"
#include "conf/instant.h"
#include "conf/result.h"
#include "proxy/net/socket.h"

namespace azimuth {

// Returns the address of `server` that first accepts a connection, and closes that connection. A
// silent address delays the next one by at most 250 ms (RFC 8305). If none accepts within
// `patience`, returns one that refused, or else the first, so that the caller's own attempt
// reports the cause.
Result<SocketAddress> address_to_dial(const Endpoint& server, Duration patience = seconds(2));

// Returns the first address of `listener` that this machine has, or else the first.
Result<SocketAddress> address_to_bind(const Endpoint& listener);
// Like address_to_bind(), but the name localhost also gets the other family's loopback address, if
// this machine has it. Never empty.
Result<std::vector<SocketAddress>> addresses_to_bind(const Endpoint& listener);
// Whether this machine has the IP address, and supports its family. The port does not matter.
bool can_bind(const SocketAddress& address);

// Returns the one of `addresses`, which must not be empty, at which other machines most likely
// reach a socket that is bound to `bound`. Behind NAT, that is not an address of this machine.
SocketAddress address_to_announce(const std::vector<SocketAddress>& addresses,
                                  const SocketAddress& bound);
Result<SocketAddress> address_to_announce(const Endpoint& advertise, const Endpoint& listener);

// Returns those of a seed's `addresses` that have the family of this node's `announced` address,
// or all if none has. A node that listens only in the other family could not reach this one.
std::vector<SocketAddress> addresses_to_gossip_with(std::vector<SocketAddress> addresses,
                                                    const SocketAddress& announced);

// Whether `address` is an IP address that is neither loopback nor IPv6 link-local.
bool is_routable(const SocketAddress& address);

}  // namespace azimuth
