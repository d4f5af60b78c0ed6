// Blocking questions to a server on this machine, for a parent that waits for its child.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "conf/endpoint.h"

namespace azimuth {

// Sends `request` and reads until `wanted` has come, waiting up to `wait_ms` for each piece.
// Returns what came, at most 64 KiB; nothing if nobody listens.
std::optional<std::string> ask_briefly(const Endpoint& server, std::string_view request,
                                       std::string_view wanted, std::uint32_t wait_ms = 200);

// The process that listens on a UNIX socket; 0 if there is none that this process can see.
int process_behind(const Endpoint& server);

}  // namespace azimuth
