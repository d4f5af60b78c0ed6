// Opens the sockets on which a node listens for clients, one socket for each worker.
// This file also helps to diagnose an unreachable Redis; see listening_elsewhere().
//
// Invariants: if one socket fails to open, those opened before it are closed. An address is refused
// if another process listens on it. Otherwise SO_REUSEPORT would let two nodes share the clients
// unnoticed. A host name lookup blocks the caller. Owned by the main thread, at start-up.
#pragma once

#include <string>
#include <vector>

#include "conf/result.h"
#include "conf/settings.h"
#include "proxy/net/socket.h"

namespace azimuth {

struct Listening {
  std::string text;          // the bound address, including a port that the kernel chose
  std::string socket_file;   // the path of a UNIX socket; empty for TCP
  std::vector<int> sockets;  // one socket per worker, which that worker must close
};

// Opens one listening socket per worker. An error's message gives the cause and a remedy.
Result<Listening> listen_for_workers(const ListenSettings& settings, unsigned workers);

void remove_socket_files(const std::vector<Listening>& listening);
// Closes the sockets and removes their files. Use this when start-up fails.
void close_all(const std::vector<Listening>& listening);

// Searches /proc/net for a listener that has the port of `wanted` but another address. Such a
// listener may explain why Redis refuses connections. Returns the listener as "host:port". Returns
// an empty string if there is none, or if `wanted` is not a numeric address of this machine.
std::string listening_elsewhere(const Endpoint& wanted);

}  // namespace azimuth
