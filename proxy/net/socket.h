// Sockets as plain non-blocking file descriptors: addresses, listening, connecting, options.
// Most functions are thin wrappers around system calls, and return errors as -errno.
#pragma once

#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/types.h>

#include <cstdint>
#include <cstring>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "conf/endpoint.h"
#include "proxy/net/open_files.h"

namespace azimuth {

struct SocketAddress {
  sockaddr_storage storage{};
  socklen_t size = 0;

  int family() const { return storage.ss_family; }
  const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&storage); }
  // Returns the port of an IPv4 or IPv6 address. sin_port and sin6_port are at the same offset.
  uint16_t port() const { return ntohs(reinterpret_cast<const sockaddr_in*>(&storage)->sin_port); }
  friend bool operator==(const SocketAddress& a, const SocketAddress& b) {
    return a.size == b.size && std::memcmp(&a.storage, &b.storage, a.size) == 0;
  }
};

// Converts a UNIX path or a numeric host. Returns nothing for a host name.
std::optional<SocketAddress> numeric_address(const Endpoint& endpoint);
// Parses a numeric "host:port". Returns an address of size 0 on failure.
SocketAddress peer_address(const std::string& peer);

// Returns `address` with another port. A UNIX address stays as it is.
SocketAddress with_port(SocketAddress address, std::uint16_t port);

// Formats an address as "1.2.3.4:5", "[::1]:5" or "unix:path". With `redis_style`, a UNIX socket is
// "path:0", as redis-server prints it.
std::string address_text(const SocketAddress& address, bool redis_style);

// Converts an IPv4-mapped IPv6 address, such as ::ffff:1.2.3.4, to plain IPv4. Returns other
// addresses unchanged.
SocketAddress unmapped(const SocketAddress& address);

// Returns true if `address` belongs to this machine, which includes loopback and wildcard
// addresses. Also returns true if the check fails to give an answer. The check sends no packet, and
// avoids netlink because a sandbox may forbid it.
bool is_local_address(const SocketAddress& address);
// Returns true if `address` is an IP address outside the loopback range.
bool is_remote(const SocketAddress& address);
// Both return an address of size 0 if the socket has no such address.
SocketAddress local_address(int fd);
SocketAddress peer_address(int fd);

// The remote and the local address of a socket, as redis-server prints them; "?:0" if it has none.
std::string peer_text(int fd);
std::string local_text(int fd);
// Returns the local_text() of each of this process's connections to `peer`, or nullopt if /proc is
// unavailable.
std::optional<std::set<std::string>> own_connections_to(const SocketAddress& peer);

struct TcpListener {
  Endpoint address;  // numeric
  uid_t user = 0;
};

// Returns this machine's listeners on `port`, IPv4 first, or nullopt if /proc/net is unavailable.
std::optional<std::vector<TcpListener>> tcp_listeners(std::uint16_t port);

// Returns a listening socket or -errno. With `shared`, each worker can open its own socket on the
// same TCP port (SO_REUSEPORT). A stale UNIX socket file is removed first.
// With `dual_stack`, a socket at [::] accepts IPv4 connections too.
int listen_on(const SocketAddress& address, unsigned unix_mode, bool shared = true,
              bool dual_stack = false);
// Sets whether the IPv6 socket `fd` accepts IPv4 too, overriding the sysctl net.ipv6.bindv6only.
// Call it before bind().
void set_dual_stack(int fd, bool dual_stack);

// Starts a non-blocking connect(), which may complete at once. Returns the socket or -errno.
// The error is -EMFILE if no descriptor is left for `use`.
int connect_to(const SocketAddress& address, FileUse use = FileUse::kNode);

// Returns the result of connect_to() once its socket is writable: 0 or -errno.
int connect_result(int fd);

// Accepts one connection, non-blocking; -EAGAIN when there is none.
int accept_from(int listener);

// Rejects an accepted connection. Sends as much of the message `last_words` as fits without
// blocking, and closes the socket.
void turn_away(int fd, std::string_view last_words);

// Returns how many bytes were written to a TCP socket but not yet acknowledged by its peer, or 0 if
// that is unknown.
std::size_t unacknowledged_bytes(int fd);
// Returns how many of those bytes the kernel has not sent yet, or 0 if that is unknown.
std::size_t unsent_socket_bytes(int fd);

// Sets TCP_NODELAY and, unless `keepalive_s` is 0, TCP keep-alive. Does nothing to a UNIX socket.
void tune(int fd, unsigned keepalive_s);

// Keeps a TCP socket from queueing megabytes that its peer has no room for. Bytes in flight are not
// limited, so throughput to a distant peer is unaffected.
void bound_unsent_bytes(int fd);
// Limits the socket's receive buffer. Does nothing unless `peer` is on loopback, because the limit
// would slow down a distant peer.
void bound_unread_bytes(int fd, const SocketAddress& peer);

}  // namespace azimuth
