#include "proxy/net/socket.h"

#include <arpa/inet.h>
#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "proxy/net/files.h"

namespace azimuth {
namespace {

std::optional<SocketAddress> unix_address(const std::string& path) {
  SocketAddress out;
  auto* address = reinterpret_cast<sockaddr_un*>(&out.storage);
  if (path.size() >= sizeof(address->sun_path)) return std::nullopt;
  address->sun_family = AF_UNIX;
  std::memcpy(address->sun_path, path.c_str(), path.size() + 1);
  out.size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size() + 1);
  return out;
}

// Deletes the UNIX socket file at `address` if no process listens on it any more. A leftover file
// would make every bind() fail.
void remove_stale_socket(const SocketAddress& address) {
  const auto* un = reinterpret_cast<const sockaddr_un*>(&address.storage);
  struct stat info{};
  if (::stat(un->sun_path, &info) != 0 || !S_ISSOCK(info.st_mode)) return;
  const int probe = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (probe < 0) return;
  if (::connect(probe, address.get(), address.size) != 0 && errno == ECONNREFUSED) {
    ::unlink(un->sun_path);
  }
  ::close(probe);
}

SocketAddress address_by(int (*call)(int, sockaddr*, socklen_t*), int fd) {
  SocketAddress address;
  address.size = sizeof(address.storage);
  if (call(fd, reinterpret_cast<sockaddr*>(&address.storage), &address.size) != 0) return {};
  return address;
}

bool is_on_loopback(const SocketAddress& address) {
  if (address.family() == AF_INET) {
    const auto* v4 = reinterpret_cast<const sockaddr_in*>(&address.storage);
    return ntohl(v4->sin_addr.s_addr) >> 24 == 127;
  }
  const auto* v6 = reinterpret_cast<const sockaddr_in6*>(&address.storage);
  return address.family() == AF_INET6 && IN6_IS_ADDR_LOOPBACK(&v6->sin6_addr);
}

// Selects reno congestion control on loopback, where there is no bandwidth to discover. The
// system's default may be bbr or another algorithm that paces packets, which costs a kernel timer
// for each segment. reno does not pace, and every kernel has it. Accepted sockets inherit the
// algorithm from the listener.
void disable_pacing_on_loopback(int fd, const SocketAddress& address) {
  constexpr std::string_view kReno = "reno";
  if (!is_on_loopback(address)) return;
  ::setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, kReno.data(), kReno.size());
}

// Reading /proc/net/tcp is slow, so tcp_listeners() stops after this many rows that are not
// listeners. It cannot stop at the first such row: Linux lists all listeners first, but gVisor does
// not.
constexpr int kConnectionRowsMax = 1000;

// Converts the address `hex` to its usual text form. /proc/net/tcp shows an address as 32-bit
// hexadecimal words, in this machine's byte order.
std::string host_of_row(int family, const std::string& hex) {
  std::array<std::uint32_t, 4> words{};
  for (std::size_t i = 0; i < words.size() && 8 * i < hex.size(); ++i)
    words[i] = static_cast<std::uint32_t>(std::strtoul(hex.substr(8 * i, 8).c_str(), nullptr, 16));
  std::array<char, INET6_ADDRSTRLEN> host{};
  ::inet_ntop(family, words.data(), host.data(), host.size());
  return host.data();
}

}  // namespace

std::optional<SocketAddress> numeric_address(const Endpoint& endpoint) {
  if (endpoint.kind == Endpoint::Kind::kUnix) return unix_address(endpoint.path);
  SocketAddress out;
  auto* v4 = reinterpret_cast<sockaddr_in*>(&out.storage);
  if (inet_pton(AF_INET, endpoint.host.c_str(), &v4->sin_addr) == 1) {
    v4->sin_family = AF_INET;
    v4->sin_port = htons(endpoint.port);
    out.size = sizeof(sockaddr_in);
    return out;
  }
  auto* v6 = reinterpret_cast<sockaddr_in6*>(&out.storage);
  if (inet_pton(AF_INET6, endpoint.host.c_str(), &v6->sin6_addr) == 1) {
    v6->sin6_family = AF_INET6;
    v6->sin6_port = htons(endpoint.port);
    out.size = sizeof(sockaddr_in6);
    return out;
  }
  return std::nullopt;
}

SocketAddress peer_address(const std::string& peer) {
  const Result<Endpoint> endpoint = parse_endpoint(peer);
  return endpoint.ok() ? numeric_address(*endpoint).value_or(SocketAddress()) : SocketAddress();
}

SocketAddress with_port(SocketAddress address, std::uint16_t port) {
  if (address.family() != AF_UNIX)
    reinterpret_cast<sockaddr_in*>(&address.storage)->sin_port = htons(port);
  return address;
}

std::string address_text(const SocketAddress& address, bool redis_style) {
  char host[INET6_ADDRSTRLEN] = "?";
  if (address.family() == AF_INET) {
    const auto* v4 = reinterpret_cast<const sockaddr_in*>(&address.storage);
    inet_ntop(AF_INET, &v4->sin_addr, host, sizeof(host));
    return std::string(host) + ":" + std::to_string(address.port());
  }
  if (address.family() == AF_INET6) {
    const auto* v6 = reinterpret_cast<const sockaddr_in6*>(&address.storage);
    inet_ntop(AF_INET6, &v6->sin6_addr, host, sizeof(host));
    return "[" + std::string(host) + "]:" + std::to_string(address.port());
  }
  if (address.family() == AF_UNIX && address.size > offsetof(sockaddr_un, sun_path)) {
    const auto* un = reinterpret_cast<const sockaddr_un*>(&address.storage);
    return redis_style ? std::string(un->sun_path) + ":0" : "unix:" + std::string(un->sun_path);
  }
  return "?:0";
}

SocketAddress peer_address(int fd) { return address_by(::getpeername, fd); }
SocketAddress local_address(int fd) { return address_by(::getsockname, fd); }

std::string peer_text(int fd) {
  const SocketAddress address = peer_address(fd);
  // The peer of a UNIX listener has no name of its own; redis-server shows the socket's path.
  return address.family() == AF_UNIX ? local_text(fd) : address_text(address, true);
}

SocketAddress unmapped(const SocketAddress& address) {
  const auto* v6 = reinterpret_cast<const sockaddr_in6*>(&address.storage);
  if (address.family() != AF_INET6 || !IN6_IS_ADDR_V4MAPPED(&v6->sin6_addr)) return address;
  const sockaddr_in v4{AF_INET, v6->sin6_port, {v6->sin6_addr.s6_addr32[3]}, {}};
  SocketAddress out{.size = sizeof(v4)};
  std::memcpy(&out.storage, &v4, sizeof(v4));
  return out;
}

bool is_local_address(const SocketAddress& address) {
  SocketAddress host = unmapped(address);
  if (!is_remote(host)) return true;
  auto* v4 = reinterpret_cast<sockaddr_in*>(&host.storage);
  // This also clears an IPv6 port, because sin6_port is at the same offset.
  v4->sin_port = 0;
  const OwnedFd bound(::socket(host.family(), SOCK_DGRAM | SOCK_CLOEXEC, 0));
  if (::bind(bound.fd, host.get(), host.size) != 0) return errno != EADDRNOTAVAIL;
  // A successful bind() does not prove that the address is local, because the sysctl
  // ip_nonlocal_bind lets bind() accept any address. So also try IP_MULTICAST_IF, which accepts
  // only a local address.
  if (host.family() == AF_INET) {
    const in_addr ip = v4->sin_addr;
    return ::setsockopt(bound.fd, IPPROTO_IP, IP_MULTICAST_IF, &ip, sizeof(ip)) == 0 ||
           errno != EADDRNOTAVAIL;
  }
  // IPv6 has no socket option that accepts only local addresses. Instead, connect a UDP socket to
  // the address. If the address is local, the kernel also picks it as the source (RFC 6724).
  const OwnedFd sender(::socket(AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  if (::connect(sender.fd, host.get(), host.size) != 0)
    return errno != ENETUNREACH && errno != EHOSTUNREACH && errno != EADDRNOTAVAIL;
  const std::string text = address_text(host, false);
  return text == "[::]:0" || local_text(sender.fd).starts_with(text.substr(0, text.rfind(':')));
}

bool is_remote(const SocketAddress& address) {
  return (address.family() == AF_INET || address.family() == AF_INET6) && !is_on_loopback(address);
}

std::string local_text(int fd) { return address_text(local_address(fd), true); }

std::optional<std::set<std::string>> own_connections_to(const SocketAddress& peer) {
  const std::string wanted = address_text(peer, true);
  std::set<std::string> own;
  std::error_code error;
  for (std::filesystem::directory_iterator each("/proc/self/fd", error), end; !error && each != end;
       each.increment(error)) {
    const auto fd = static_cast<int>(std::strtol(each->path().filename().c_str(), nullptr, 10));
    if (peer_text(fd) == wanted) own.insert(local_text(fd));
  }
  return error ? std::nullopt : std::optional(std::move(own));
}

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

void set_dual_stack(int fd, bool dual_stack) {
  const int only_ipv6 = dual_stack ? 0 : 1;
  ::setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &only_ipv6, sizeof(only_ipv6));
}

int listen_on(const SocketAddress& address, unsigned unix_mode, bool shared, bool dual_stack) {
  const bool is_unix = address.family() == AF_UNIX;
  const int fd = ::socket(address.family(), SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return -errno;
  const int on = 1;
  if (is_unix) {
    remove_stale_socket(address);
  } else {
    ::setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
    if (shared) ::setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof(on));
    if (address.family() == AF_INET6) set_dual_stack(fd, dual_stack);
  }
  disable_pacing_on_loopback(fd, address);
  int rc = ::bind(fd, address.get(), address.size) != 0 ? -errno : 0;
  if (rc == 0 && is_unix && unix_mode != 0) {
    const auto* un = reinterpret_cast<const sockaddr_un*>(&address.storage);
    if (::chmod(un->sun_path, unix_mode) != 0) rc = -errno;
  }
  if (rc == 0 && ::listen(fd, 4096) != 0) rc = -errno;
  if (rc == 0) return fd;
  ::close(fd);
  return rc;
}

int connect_to(const SocketAddress& address, FileUse use) {
  const int fd = ::socket(address.family(), SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return -errno;
  if (!may_keep(fd, use)) {
    ::close(fd);
    return -EMFILE;
  }
  disable_pacing_on_loopback(fd, address);
  if (::connect(fd, address.get(), address.size) == 0 || errno == EINPROGRESS) return fd;
  const int rc = -errno;
  ::close(fd);
  return rc;
}

int connect_result(int fd) {
  int error = 0;
  socklen_t size = sizeof(error);
  if (::getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0) return -errno;
  return -error;
}

int accept_from(int listener) {
  const int fd = ::accept4(listener, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC);
  return fd < 0 ? -errno : fd;
}

void turn_away(int fd, std::string_view last_words) {
  [[maybe_unused]] const ssize_t n = ::send(fd, last_words.data(), last_words.size(), MSG_NOSIGNAL);
  ::close(fd);
}

std::size_t unacknowledged_bytes(int fd) {
  int bytes = 0;
  return ::ioctl(fd, TIOCOUTQ, &bytes) == 0 ? static_cast<std::size_t>(bytes) : 0;
}

std::size_t unsent_socket_bytes(int fd) {
  int bytes = 0;
  return ::ioctl(fd, SIOCOUTQNSD, &bytes) == 0 ? static_cast<std::size_t>(bytes) : 0;
}

void bound_unsent_bytes(int fd) {
  const int bytes = 64 * 1024;
  ::setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof(bytes));
}

void bound_unread_bytes(int fd, const SocketAddress& peer) {
  const int bytes = 96 * 1024;  // the kernel doubles this, giving room for three segments
  if (is_on_loopback(peer)) ::setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &bytes, sizeof(bytes));
}

void tune(int fd, unsigned keepalive_s) {
  const int on = 1;
  // Setting TCP_NODELAY fails on a UNIX socket. That is fine, because such a socket needs neither
  // this option nor keep-alive.
  if (::setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) != 0 || keepalive_s == 0) return;
  const int idle = static_cast<int>(keepalive_s);
  const int interval = idle / 3 > 0 ? idle / 3 : 1;
  const int count = 3;
  ::setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
  ::setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle, sizeof(idle));
  ::setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval, sizeof(interval));
  ::setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &count, sizeof(count));
}

}  // namespace azimuth
