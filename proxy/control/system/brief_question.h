// Sends one blocking request over a new connection. Command-line tools use this to query a node,
// and a parent process uses it to check whether its child is up.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "conf/endpoint.h"
#include "proxy/net/socket.h"

namespace azimuth {

struct BriefAnswer {
  bool connected = false;
  std::string bytes = {};  // the bytes received, at most 16 MiB
  std::string error = {};  // empty if the reply is complete or the server closed the connection
};

// Sends `request`, and reads until `enough` returns true for the bytes received, or `wait_ms` has
// passed. If `enough` is satisfied and `kept` is not null, stores the open socket in `*kept`.
BriefAnswer ask_until(const SocketAddress& server, std::string_view request,
                      const std::function<bool(std::string_view)>& enough, std::uint32_t wait_ms,
                      int* kept = nullptr);

// Like ask_until(), but reads until the reply contains `wanted`. Returns the bytes received, even
// after a timeout, or nullopt if it could not connect.
std::optional<std::string> ask_briefly(const Endpoint& server, std::string_view request,
                                       std::string_view wanted, std::uint32_t wait_ms = 200);

// Returns the PID of the process that listens on a UNIX socket; 0 if there is none that this
// process can see.
int process_behind(const Endpoint& server);

}  // namespace azimuth
