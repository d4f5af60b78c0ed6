#include "proxy/net/tcp_listeners.h"

#include <arpa/inet.h>

#include <array>
#include <cstdlib>
#include <fstream>
#include <sstream>
#include <string>

namespace azimuth {
namespace {

// Linux lists the listeners first, and a long table is slow to read. gVisor keeps no such order.
constexpr int kConnectionRowsMax = 1000;

// The table spells an address as 32-bit hexadecimal words, in this machine's byte order.
std::string host_of_row(int family, const std::string& hex) {
  std::array<std::uint32_t, 4> words{};
  for (std::size_t i = 0; i < words.size() && 8 * i < hex.size(); ++i)
    words[i] = static_cast<std::uint32_t>(std::strtoul(hex.substr(8 * i, 8).c_str(), nullptr, 16));
  std::array<char, INET6_ADDRSTRLEN> host{};
  ::inet_ntop(family, words.data(), host.data(), host.size());
  return host.data();
}

}  // namespace

std::optional<std::vector<TcpListener>> tcp_listeners(std::uint16_t port) {
  std::vector<TcpListener> found;
  for (const int family : {AF_INET, AF_INET6}) {
    std::ifstream table(family == AF_INET ? "/proc/net/tcp" : "/proc/net/tcp6");
    if (!table && family == AF_INET) return std::nullopt;
    int others = 0;
    // A row is "0: 0100007F:18EB 00000000:0000 0A QUEUES TIMER RETRANSMITS USER ...".
    for (std::string line; others < kConnectionRowsMax && std::getline(table, line);) {
      std::string skipped, local, state;
      uid_t user = 0;
      std::istringstream row(line);
      row >> skipped >> local >> skipped >> state >> skipped >> skipped >> skipped >> user;
      const std::size_t colon = local.find(':');
      if (!row || state != "0A")  // 0A: listening
        ++others;
      else if (std::strtoul(local.c_str() + colon + 1, nullptr, 16) == port)
        found.push_back({tcp_endpoint(host_of_row(family, local.substr(0, colon)), port), user});
    }
  }
  return found;
}

}  // namespace azimuth
