#include "proxy/control/redis/redis_listener.h"

#include <arpa/inet.h>

#include <array>
#include <cstdint>
#include <cstdlib>
#include <fstream>
#include <sstream>

#include "proxy/group/network/node_probe.h"

namespace azimuth {

std::string listening_elsewhere(const Endpoint& wanted) {
  if (wanted.kind != Endpoint::Kind::kTcp) return "";
  const std::optional<SocketAddress> address = numeric_address(wanted);
  if (!address || !is_local_address(*address)) return "";
  for (const int family : {AF_INET, AF_INET6}) {
    std::ifstream table(family == AF_INET ? "/proc/net/tcp" : "/proc/net/tcp6");
    std::string line;
    std::getline(table, line);
    // "0: 0100007F:18EB 00000000:0000 0A ...". Listening sockets, in the state 0A, come first.
    while (std::getline(table, line)) {
      std::string number, local, remote, state;
      std::istringstream(line) >> number >> local >> remote >> state;
      const std::size_t colon = local.find(':');
      if (state != "0A" || colon > 32) break;
      if (std::strtoul(local.c_str() + colon + 1, nullptr, 16) != wanted.port) continue;
      std::array<std::uint32_t, 4> words{};
      for (std::size_t i = 0; i < colon / 8; ++i) {
        words[i] =
            static_cast<std::uint32_t>(std::strtoul(local.substr(8 * i, 8).c_str(), nullptr, 16));
      }
      std::array<char, INET6_ADDRSTRLEN> host{};
      ::inet_ntop(family, words.data(), host.data(), host.size());
      const Endpoint found = tcp_endpoint(host.data(), wanted.port);
      if (found != wanted && !is_wildcard(found)) return to_string(found);
    }
  }
  return "";
}

}  // namespace azimuth
