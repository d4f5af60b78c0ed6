// The TCP listeners of this machine, as /proc/net shows them.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <vector>

#include "conf/endpoint.h"

namespace azimuth {

struct TcpListener {
  Endpoint address;  // numeric
  uid_t user = 0;
};

// The listeners on `port`, those with IPv4 sockets first. Nothing if /proc/net cannot be read.
std::optional<std::vector<TcpListener>> tcp_listeners(std::uint16_t port);

}  // namespace azimuth
