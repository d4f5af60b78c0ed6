// The client endpoints of a node, opened before its workers start: a socket for each worker.
// Also finds where another process listens.
//
// Invariants: if one endpoint fails to open, the earlier ones are closed. An address that another
// process listens on is refused, because SO_REUSEPORT would let two nodes silently split the
// clients between them. Looking up a host name blocks. Owned by the main thread, at start-up.
#pragma once

#include <string>
#include <vector>

#include "conf/result.h"
#include "conf/settings.h"
#include "proxy/net/socket.h"

namespace azimuth {

struct Listening {
  std::string text;          // where it really listens: with the port that the kernel chose
  std::string socket_file;   // of a UNIX socket
  std::vector<int> sockets;  // one a worker, who is to close it
};

// The error's message says what stands in the way and what to do about it.
Result<Listening> listen_for_workers(const ListenSettings& settings, unsigned workers);

void remove_socket_files(const std::vector<Listening>& listening);
// For a start that fails.
void close_all(const std::vector<Listening>& listening);

// Helps to explain why a Redis refuses connections at `wanted`. Searches /proc/net for a listener
// on the same port at another address, and returns it as "host:port". Empty if there is none, or if
// `wanted` is not a numeric address of this machine.
std::string listening_elsewhere(const Endpoint& wanted);

}  // namespace azimuth
