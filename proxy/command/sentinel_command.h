// SENTINEL on an ordinary listener, and the facts that a Sentinel listener shares with it. Called
// on the thread that owns the client.
#pragma once

#include "proxy/command/forwarding.h"
#include "session/sentinel.h"

namespace azimuth {

// The cluster with the addresses that this client can reach.
SentinelView sentinel_view(Worker& worker, const Client& client);

// Whether azimuth answers this unknown command as SENTINEL. Inside MULTI, and in RESP2's subscribed
// state, it is left for Redis to refuse.
bool is_sentinel_command(const Client& client, const Request& request);
// For a client that has logged in.
Step handle_sentinel(Worker& worker, Client& client, const Request& request);

}  // namespace azimuth
