// Where a Redis that refuses connections listens instead, according to /proc/net.
#pragma once

#include <string>

#include "conf/endpoint.h"

namespace azimuth {

// Returns another address on which something listens at the port of `wanted`, as "host:port". Empty
// if there is none, or if `wanted` is not a numeric address of this machine.
std::string listening_elsewhere(const Endpoint& wanted);

}  // namespace azimuth
