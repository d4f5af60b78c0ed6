// One blocking question over a connection of its own: for the commands that ask a running node, and
// for a parent that waits for its child.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "conf/endpoint.h"

namespace azimuth {

struct BriefAnswer {
  bool connected = false;
  std::string bytes = {};  // what came, at most 16 MiB
  std::string error = {};  // empty if that was enough, or if the server closed the connection
};

// Sends `request` and reads until there is `enough`, all within `wait_ms`. In that case `kept`, if
// it is given, gets the open socket.
BriefAnswer ask_until(const Endpoint& server, std::string_view request,
                      const std::function<bool(std::string_view)>& enough, std::uint32_t wait_ms,
                      int* kept = nullptr);

// The same until `wanted` has come. Returns what came; nothing if nobody listens.
std::optional<std::string> ask_briefly(const Endpoint& server, std::string_view request,
                                       std::string_view wanted, std::uint32_t wait_ms = 200);

// The process that listens on a UNIX socket; 0 if there is none that this process can see.
int process_behind(const Endpoint& server);

}  // namespace azimuth
