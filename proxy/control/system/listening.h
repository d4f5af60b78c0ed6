// Opens the sockets on which a node listens for clients, one socket for each worker. This file also
// helps to diagnose an unreachable Redis; see listening_elsewhere().
//
// Invariants: if one socket fails to open, those opened before it are closed. An address is refused
// if another process listens on it. Without that check, SO_REUSEPORT would let two nodes bind the
// same port, and each would silently get a part of the clients. A host name lookup blocks the
// caller. Owned by the main thread, at start-up.
#pragma once

#include <string>
#include <vector>

#include "conf/result.h"
#include "conf/settings.h"
#include "proxy/net/socket.h"

namespace azimuth {

struct Listening {
  std::string text;         // the bound address, including a port that the kernel chose
  std::string socket_file;  // the path of a UNIX socket; empty for TCP
  // The listening sockets, one per worker and address. Socket n belongs to worker n % workers, and
  // that worker must close the socket.
  std::vector<int> sockets;
};

// Opens one listening socket per worker. An error's message gives the cause and a remedy.
// The sockets share one address. With `dual_stack`, [::] includes IPv4.
Result<Listening> listen_for_workers(const ListenSettings& settings, unsigned workers,
                                     bool dual_stack = false);

// Opens the client listeners in the order of the settings and then, in a cluster, the port for
// other nodes. A client listener whose host is "localhost" binds both 127.0.0.1 and ::1. If the
// settings assign one of these addresses to another listener on the same port, that address is
// skipped.
Result<std::vector<Listening>> open_listeners(const Settings& settings);

// Logs a warning that a listener on "localhost" could bind only one of 127.0.0.1 and ::1. The
// listener still serves on that one address.
void warn_of_unbound_loopback(const std::string& reason);

void remove_socket_files(const std::vector<Listening>& listening);
// Closes the sockets and removes their files. Use this when start-up fails.
void close_all(const std::vector<Listening>& listening);

// Searches /proc/net for a listener that has the port of `wanted` but another address. Such a
// listener may explain why Redis refuses connections. Returns the listener as "host:port". Returns
// an empty string if there is none, or if `wanted` is not a numeric address of this machine.
std::string listening_elsewhere(const Endpoint& wanted);

}  // namespace azimuth
