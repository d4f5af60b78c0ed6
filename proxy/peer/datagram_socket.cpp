#include "proxy/peer/datagram_socket.h"

#include <netinet/in.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

#include "conf/limits.h"
#include "proxy/net/files.h"

namespace azimuth {
namespace {

constexpr int kDatagramsPerTurn = 32;

// "fe80::1%eth0" and the like: libuv resolves the interface's name.
bool socket_address(const Endpoint& endpoint, sockaddr_storage& out) {
  if (endpoint.kind == Endpoint::Kind::kUnix) return false;
  auto* v4 = reinterpret_cast<sockaddr_in*>(&out);
  auto* v6 = reinterpret_cast<sockaddr_in6*>(&out);
  return uv_ip4_addr(endpoint.host.c_str(), endpoint.port, v4) == 0 ||
         uv_ip6_addr(endpoint.host.c_str(), endpoint.port, v6) == 0;
}

const sockaddr* plain(const sockaddr_storage& address) {
  return reinterpret_cast<const sockaddr*>(&address);
}

socklen_t size_of_address(const sockaddr_storage& address) {
  return address.ss_family == AF_INET6 ? sizeof(sockaddr_in6) : sizeof(sockaddr_in);
}

// A socket of IPv6 reaches IPv4 by addresses of this form, and hears from it so.
void map_to_ipv6(sockaddr_storage& address) {
  const auto v4 = *reinterpret_cast<const sockaddr_in*>(&address);
  sockaddr_in6 v6{};
  v6.sin6_family = AF_INET6;
  v6.sin6_port = v4.sin_port;
  v6.sin6_addr.s6_addr[10] = v6.sin6_addr.s6_addr[11] = 0xFF;
  std::memcpy(&v6.sin6_addr.s6_addr[12], &v4.sin_addr, 4);
  std::memcpy(&address, &v6, sizeof v6);
}

}  // namespace

// --- The envelope --------------------------------------------------------------------------------

std::string gossip_envelope(std::string_view packet) {
  return std::string(1, static_cast<char>(DatagramKind::kGossip)).append(packet);
}

std::string envelope_from(DatagramKind kind, std::string_view sender, std::string_view message) {
  AZIMUTH_CHECK(sender.size() <= kNameBytesMax);
  return std::string(1, static_cast<char>(kind))
      .append(1, static_cast<char>(sender.size()))
      .append(sender)
      .append(message);
}

std::optional<Envelope> open_envelope(std::string_view text) {
  if (text.empty()) return std::nullopt;
  const auto kind = static_cast<DatagramKind>(text.front());
  text.remove_prefix(1);
  if (kind == DatagramKind::kGossip) return Envelope{kind, {}, text};
  const bool known = kind >= DatagramKind::kLeadership && kind <= DatagramKind::kSetup;
  if (!known || text.empty()) return std::nullopt;
  const auto size = static_cast<unsigned char>(text.front());
  text.remove_prefix(1);
  if (size == 0 || size > kNameBytesMax || size > text.size()) return std::nullopt;
  return Envelope{kind, text.substr(0, size), text.substr(size)};
}

// --- The socket ----------------------------------------------------------------------------------

std::string datagram_address_text(const sockaddr* address) {
  std::array<char, INET6_ADDRSTRLEN> host{};
  if (address->sa_family == AF_INET) {
    const auto* v4 = reinterpret_cast<const sockaddr_in*>(address);
    uv_ip4_name(v4, host.data(), host.size());
    return to_string(tcp_endpoint(host.data(), ntohs(v4->sin_port)));
  }
  const auto* v6 = reinterpret_cast<const sockaddr_in6*>(address);
  if (IN6_IS_ADDR_V4MAPPED(&v6->sin6_addr)) {
    SocketAddress mapped;
    std::memcpy(&mapped.storage, v6, sizeof(*v6));
    return datagram_address_text(unmapped(mapped).get());
  }
  uv_ip6_name(v6, host.data(), host.size());
  std::string text = host.data();
  if (v6->sin6_scope_id != 0) {
    std::array<char, UV_IF_NAMESIZE> name{};
    std::size_t size = name.size();
    if (uv_if_indextoname(v6->sin6_scope_id, name.data(), &size) == 0) {
      text.append(1, '%').append(name.data(), size);
    }
  }
  return to_string(tcp_endpoint(text, ntohs(v6->sin6_port)));
}

std::size_t unfragmented_bytes(std::string_view to) {
  const Result<Endpoint> endpoint = parse_endpoint(to);
  sockaddr_storage address{};
  if (!endpoint || !socket_address(*endpoint, address)) return kDatagramBytesMax;
  const bool ipv6 = address.ss_family == AF_INET6;
  const int header_bytes = ipv6 ? 48 : 28;  // of IP and UDP
  const OwnedFd route(::socket(address.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  int mtu = 0;
  socklen_t size = sizeof mtu;
  if (route.fd < 0 || ::connect(route.fd, plain(address), size_of_address(address)) != 0 ||
      ::getsockopt(route.fd, ipv6 ? IPPROTO_IPV6 : IPPROTO_IP, ipv6 ? IPV6_MTU : IP_MTU, &mtu,
                   &size) != 0)
    return kDatagramBytesMax;
  return std::min(static_cast<std::size_t>(mtu - header_bytes), kLargeProbeBytesMax);
}

Result<std::unique_ptr<DatagramSocket>> DatagramSocket::open(uv_loop_t* loop,
                                                             const Endpoint& address,
                                                             OnDatagram on_datagram) {
  sockaddr_storage bound{};
  if (!socket_address(address, bound)) {
    return make_error(ErrorCode::kInvalid, Fault::kSelf,
                      to_string(address) + " is not a numeric address, which UDP needs");
  }
  auto made = std::make_unique<DatagramSocket>();
  made->on_datagram_ = std::move(on_datagram);
  made->ipv6_ = bound.ss_family == AF_INET6;
  const int fd = ::socket(bound.ss_family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd >= 0) {
    made->socket_.open(loop, fd, made.get());
    if (made->ipv6_) set_dual_stack(fd, true);
    ReturnPath::enable(fd, bound.ss_family);
  }
  if (fd < 0 || ::bind(fd, plain(bound), size_of_address(bound)) != 0) {
    const std::string why = uv_strerror(-errno);
    return system_fault("cannot receive datagrams at " + to_string(address) + ": " + why);
  }
  made->socket_.watch(Wire::kReadable,
                      [](void* self, int, int) { static_cast<DatagramSocket*>(self)->receive(); });
  return made;
}

void DatagramSocket::receive() {
  // Room for one byte more than is taken, so that what is longer shows.
  std::array<char, kLargeProbeBytesMax + 1> block;
  for (int i = 0; i < kDatagramsPerTurn; ++i) {
    const ssize_t n = return_path_.receive(socket_.fd(), block);
    if (n == -EAGAIN) return;
    if (n >= 0) last_sender_ = datagram_address_text(return_path_.sender().get());
    const auto size = static_cast<std::size_t>(n);
    if (n < 0 || size > kLargeProbeBytesMax) {
      ++counters_.receive_errors;
      continue;
    }
    ++counters_.received;
    counters_.received_bytes += size;
    on_datagram_(last_sender_, {block.data(), size});
  }
}

bool DatagramSocket::send(std::string_view to, std::string_view datagram) {
  const Result<Endpoint> endpoint = parse_endpoint(to);
  sockaddr_storage address{};
  const bool valid =
      datagram.size() <= kLargeProbeBytesMax && endpoint && socket_address(*endpoint, address);
  if (ipv6_ && address.ss_family == AF_INET) map_to_ipv6(address);
  const bool reachable = valid && (ipv6_ || address.ss_family == AF_INET);
  const auto transmit = [&] {
    if (to == last_sender_) return return_path_.answer(socket_.fd(), datagram);
    return ::sendto(socket_.fd(), datagram.data(), datagram.size(), 0, plain(address),
                    size_of_address(address)) >= 0;
  };
  if (!reachable || !transmit()) {
    ++counters_.send_errors;
    return false;
  }
  ++counters_.sent;
  counters_.sent_bytes += datagram.size();
  return true;
}

}  // namespace azimuth
