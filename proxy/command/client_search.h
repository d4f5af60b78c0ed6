// Runs a ClientQuery over the clients of all workers and, in a cluster, of all other nodes.
//
// Invariants: a client is only touched on its own worker's thread. A search runs to its end even if
// the client that asked has left. Rights are not checked here: the asking node has asked Redis
// first (permission.cpp), and nodes trust each other by the cluster key.
#pragma once

#include <functional>
#include <string>

#include "proxy/command/client_query.h"

namespace azimuth {

struct Client;
struct Process;
class Worker;

struct FoundClients {
  std::string lines;  // one for each client, as ClientAction says; none from nodes that are silent
  std::string error;  // if not empty, the reply to give instead
};

// Calls `done` later, on the thread of `home`.
void search_clients(Worker& home, const ClientQuery& query,
                    const std::function<void(const FoundClients&)>& done);

// The line of CLIENT INFO, with its '\n'.
std::string client_line(Worker& worker, Client& client);

// Gives this node its range of client ids, and lets its workers answer the queries of other nodes.
// Call it before the workers run. Does nothing without a cluster.
void share_clients_with_cluster(Process& process);

}  // namespace azimuth
