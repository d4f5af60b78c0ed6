// The one place where a request changes its connection, or is queued a second time.
// redis/disposition.h decides whether a request may be resent. Called on the worker's thread.
//
// A node is "cut off" while it can reach no primary.
//
// Invariants: all requests of a client go to one connection, in their order (I7). They run as the
// same user, in the same database (I9).
#pragma once

#include <cstdint>
#include <vector>

#include "proxy/redis/salvage.h"

namespace azimuth {

class Backend;
class Upstream;
struct Client;

// Why requests are interrupted, and where they go.
enum class Cause : uint8_t {
  kLost,           // their socket or stream has ended; they wait for it to reconnect
  kBroken,         // as kLost or kReplicaFailed, but a suspect's client gets its own connection
  kNotOpened,      // that connection, or a bulk one, cannot be opened; they go to a shared one
  kRefused,        // Redis has refused them for now; they go to a connection of the same kind
  kReplicaFailed,  // a replica cannot answer them; they go to the primary
  kNoReadLease,    // their replica has no read lease; they go to the primary
  kSlowReader,     // a client that does not read blocks them; they go to another connection
  kReadStranded,   // the node is cut off; a client's reads go to a replica if it may answer all
  kLoginStranded,  // the node is cut off; logins go to a replica that may check them
  kWindsDown,      // their connection only finishes another client's reply; they go to a new one
  kRedisFull,      // Redis is out of connections; logins go to the first login connection
};

// `requests` must include everything that their clients have outstanding on `from`. Requests of
// clients that have gone are dropped. A client may be answered or disconnected before this returns.
// Errors for requests that stay with `from` wait there for deliver_canned().
void reroute(Backend& backend, Cause cause, Upstream& from, std::vector<Salvaged> requests);

// Whether a replica may answer this read while no primary is reachable.
bool may_return_to_replica(const Client& client, const Entry& entry);

}  // namespace azimuth
