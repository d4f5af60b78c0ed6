#include "proxy/setup/addresses.h"

#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>

#include <cerrno>
#include <cstring>
#include <fstream>
#include <limits>
#include <optional>

#include "proxy/net/owned_fd.h"
#include "proxy/net/socket.h"
#include "proxy/peer/datagram_socket.h"
#include "proxy/setup/refusal.h"

namespace azimuth::setup {
namespace {

std::string default_interface() {
  std::ifstream routes("/proc/net/route");
  for (std::string name, destination; routes >> name >> destination;) {
    if (destination == "00000000") return name;
    routes.ignore(std::numeric_limits<std::streamsize>::max(), '\n');
  }
  return {};
}

// Empty for an address that the settings cannot hold, such as a link-local one.
std::string host_of(const sockaddr* address) {
  const Result<Endpoint> endpoint = parse_endpoint(datagram_address_text(address));
  return endpoint.ok() && !endpoint->host.starts_with("fe80:") ? endpoint->host : std::string();
}

// 0, or the errno.
int try_bind(const Endpoint& endpoint, int type) {
  std::string error;
  const std::optional<SocketAddress> address = resolve_address(endpoint, error);
  if (!address) return EADDRNOTAVAIL;
  const OwnedFd socket(::socket(address->family(), type | SOCK_CLOEXEC, 0));
  const int on = 1;  // closed connections are no listener
  if (type == SOCK_STREAM) ::setsockopt(socket.fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
  return socket.fd >= 0 && ::bind(socket.fd, address->get(), address->size) == 0 ? 0 : errno;
}

}  // namespace

std::string likely_address() {
  std::string best = "127.0.0.1";
  ifaddrs* all = nullptr;
  if (::getifaddrs(&all) != 0) return best;
  const std::string routed = default_interface();
  int best_rank = 0;
  for (const ifaddrs* each = all; each != nullptr; each = each->ifa_next) {
    const int family = each->ifa_addr != nullptr ? each->ifa_addr->sa_family : AF_UNSPEC;
    if (family != AF_INET && family != AF_INET6) continue;
    if ((each->ifa_flags & IFF_UP) == 0 || (each->ifa_flags & IFF_LOOPBACK) != 0) continue;
    const int rank = 1 + (routed == each->ifa_name ? 4 : 0) +
                     ((each->ifa_flags & IFF_RUNNING) != 0 ? 2 : 0) + (family == AF_INET ? 1 : 0);
    const std::string host = host_of(each->ifa_addr);
    if (host.empty() || rank <= best_rank) continue;
    best = host;
    best_rank = rank;
  }
  ::freeifaddrs(all);
  return best;
}

std::string address_towards(const Endpoint& peer) {
  std::string error;
  const std::optional<SocketAddress> address = resolve_address(peer, error);
  if (!address) return likely_address();
  const OwnedFd socket(::socket(address->family(), SOCK_DGRAM | SOCK_CLOEXEC, 0));
  if (::connect(socket.fd, address->get(), address->size) != 0) return likely_address();
  const Result<Endpoint> local = parse_endpoint(local_text(socket.fd));
  return local.ok() ? local->host : likely_address();
}

bool is_this_machine(const Endpoint& endpoint) {
  if (is_loopback(endpoint)) return true;
  std::string error;
  const std::optional<SocketAddress> address = resolve_address(endpoint, error);
  return !address || is_local_address(*address);
}

void check_free(const Endpoint& endpoint, bool udp, const std::string& way_out) {
  int error = try_bind(endpoint, SOCK_STREAM);
  if (error == 0 && udp) error = try_bind(endpoint, SOCK_DGRAM);
  if (error == 0) return;
  const std::string usual = std::string(error == EADDRINUSE ? "stop what listens there, or " : "") +
                            "choose other ports with --base-port PORT";
  throw Refusal("cannot listen on " + to_string(endpoint) + ": " + std::strerror(error) + "; " +
                (way_out.empty() ? usual : way_out));
}

}  // namespace azimuth::setup
