#include "proxy/net/host_addresses.h"

#include <poll.h>

#include <algorithm>
#include <cerrno>
#include <list>
#include <optional>
#include <tuple>
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/net/files.h"
#include "proxy/net/name_lookup.h"

namespace azimuth {
namespace {

constexpr Duration kDialHeadStart = milliseconds(250);

Result<std::vector<SocketAddress>> all_addresses_of(const Endpoint& endpoint) {
  if (endpoint.kind == Endpoint::Kind::kUnix && !numeric_address(endpoint))
    return system_fault("the path of a UNIX socket may have at most 107 bytes");
  NameLookup::Answer answer = look_up(endpoint);
  if (answer.addresses.empty()) return system_fault(answer.error);
  return std::move(answer.addresses);
}

SocketAddress first_to_accept(const std::vector<SocketAddress>& addresses, Duration patience) {
  const Instant deadline = clock_now() + patience;
  const Duration head_start =
      std::min(kDialHeadStart, milliseconds(patience.ms / std::ssize(addresses)));
  std::list<OwnedFd> sockets;
  std::vector<pollfd> attempts;  // in the order of `addresses`; a failed one has a negative fd
  std::optional<SocketAddress> refusing;
  const auto is_pending = [](const pollfd& each) { return each.fd >= 0; };
  while (clock_now() < deadline) {
    if (attempts.size() < addresses.size()) {
      const int fd = sockets.emplace_back(connect_to(addresses[attempts.size()])).fd;
      attempts.push_back({fd, POLLOUT, 0});
      if (fd < 0) continue;
    }
    if (std::ranges::none_of(attempts, is_pending)) break;
    const Instant until = attempts.size() < addresses.size() ? clock_now() + head_start : deadline;
    ::poll(attempts.data(), attempts.size(), static_cast<int>(ms_until(until, clock_now())));
    for (std::size_t i = 0; i < attempts.size(); ++i) {
      if (!is_pending(attempts[i]) || attempts[i].revents == 0) continue;
      const int error = connect_result(std::exchange(attempts[i].fd, -1));
      if (error == 0) return addresses[i];
      if (error == -ECONNREFUSED && !refusing) refusing = addresses[i];
    }
  }
  return refusing.value_or(addresses.front());
}

}  // namespace

Result<SocketAddress> address_to_dial(const Endpoint& server, Duration patience) {
  const Result<std::vector<SocketAddress>> all = all_addresses_of(server);
  if (!all.ok()) return all.error();
  return all->size() == 1 ? all->front() : first_to_accept(*all, patience);
}

bool can_bind(const SocketAddress& address) {
  const SocketAddress host = with_port(address, 0);
  const OwnedFd socket(::socket(host.family(), SOCK_DGRAM | SOCK_CLOEXEC, 0));
  return socket.fd >= 0 && ::bind(socket.fd, host.get(), host.size) == 0;
}

Result<SocketAddress> address_to_bind(const Endpoint& listener) {
  const Result<std::vector<SocketAddress>> all = all_addresses_of(listener);
  if (!all.ok()) return all.error();
  const auto own = all->size() == 1 ? all->begin() : std::ranges::find_if(*all, can_bind);
  return own != all->end() ? *own : all->front();
}

Result<std::vector<SocketAddress>> addresses_to_bind(const Endpoint& listener) {
  const Result<SocketAddress> first = address_to_bind(listener);
  if (!first.ok()) return first.error();
  std::vector<SocketAddress> addresses = {*first};
  if (listener.host == "localhost" && !is_remote(*first)) {
    const SocketAddress other =
        peer_address(first->family() == AF_INET ? "[::1]:0" : "127.0.0.1:0");
    if (can_bind(other)) addresses.push_back(with_port(other, listener.port));
  }
  return addresses;
}

bool is_routable(const SocketAddress& address) {
  const auto* v6 = reinterpret_cast<const sockaddr_in6*>(&address.storage);
  const bool is_link_local = address.family() == AF_INET6 && IN6_IS_ADDR_LINKLOCAL(&v6->sin6_addr);
  return is_remote(unmapped(address)) && !is_link_local;
}

SocketAddress address_to_announce(const std::vector<SocketAddress>& addresses,
                                  const SocketAddress& bound) {
  const SocketAddress host = with_port(bound, 0);
  const bool has_both_families = host == peer_address("[::]:0");
  return *std::ranges::max_element(addresses, {}, [&](const SocketAddress& each) {
    const bool same_family = each.family() == host.family();
    return std::tuple(with_port(each, 0) == host, same_family || has_both_families,
                      is_routable(each), same_family);
  });
}

Result<SocketAddress> address_to_announce(const Endpoint& advertise, const Endpoint& listener) {
  const Result<std::vector<SocketAddress>> all = all_addresses_of(advertise);
  if (!all.ok()) return all.error();
  if (all->size() == 1) return all->front();
  return address_to_announce(*all, address_to_bind(listener).value_or({}));
}

std::vector<SocketAddress> addresses_to_gossip_with(std::vector<SocketAddress> addresses,
                                                    const SocketAddress& announced) {
  const auto differs = [&](const SocketAddress& each) {
    return each.family() != announced.family();
  };
  if (!std::ranges::all_of(addresses, differs)) std::erase_if(addresses, differs);
  return addresses;
}

}  // namespace azimuth
