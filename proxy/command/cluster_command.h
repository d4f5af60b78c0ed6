// The commands that speak of a Redis Cluster. Called on the thread that owns the client.
#pragma once

#include "proxy/command/forwarding.h"

namespace azimuth {

// CLUSTER's questions, READONLY, READWRITE, ASKING and CLUSTERSCAN, as the listener's emulated mode
// wants them answered (router/emulated_mode.h).
Step handle_cluster(Worker& worker, Client& client, const Request& request, const CommandRow& row);

}  // namespace azimuth
