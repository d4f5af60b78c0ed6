// Parses the address that a Sentinel or a Redis Cluster announces for a server. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "conf/endpoint.h"

namespace azimuth {

// Returns the TCP address for `host` and `port`, even if `host` looks like the name of a UNIX
// socket. Returns nullopt for an address that nobody can connect to, such as port 0 or a wildcard
// host.
inline std::optional<Endpoint> announced_address(std::string_view host, std::string_view port) {
  const bool ipv6 = host.find(':') != std::string_view::npos;
  const std::string name = ipv6 ? "[" + std::string(host) + "]" : std::string(host);
  const Result<Endpoint> address = parse_endpoint(name + ":" + std::string(port));
  if (!address.ok() || address->port == 0 || is_wildcard(*address)) return std::nullopt;
  return *address;
}

}  // namespace azimuth
