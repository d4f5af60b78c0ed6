#include "proxy/control/system/listening.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <optional>

#include "proxy/base/log.h"
#include "proxy/net/files.h"
#include "proxy/net/host_addresses.h"
#include "proxy/net/socket.h"

namespace azimuth {
namespace {

std::string_view advice_on_listening(int error) {
  switch (error) {
    case EADDRINUSE:
      return "; stop what listens there, or choose another address";
    case EADDRNOTAVAIL:
      return "; this machine has no such address (0.0.0.0 is every IPv4 address, and [::] every "
             "IPv6 address)";
    case EACCES:
      return "; choose a port from 1024 on, or a directory that this user may write to";
    case ENOENT:
    case ENOTDIR:
      return "; make the directory first";
    case EAFNOSUPPORT:
      return "; IPv6 is switched off on this machine";
    default:
      return "; choose another address";
  }
}

// Whether another process listens on `address`. Tests this by binding without SO_REUSEPORT, because
// that option would hide the conflict.
bool shared_with_another(const SocketAddress& address, bool dual_stack) {
  // A UNIX socket needs no test, because the caller's own bind() fails if the path is in use.
  if (address.family() == AF_UNIX) return false;
  const OwnedFd socket(::socket(address.family(), SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (socket.fd < 0) return false;
  const int on = 1;
  // With SO_REUSEADDR, old connections in TIME_WAIT do not make bind() fail, but a listening socket
  // still does.
  ::setsockopt(socket.fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
  if (address.family() == AF_INET6) set_dual_stack(socket.fd, dual_stack);
  return ::bind(socket.fd, address.get(), address.size) != 0 && errno == EADDRINUSE;
}

// Returns a listening socket for the next worker, or -errno. A UNIX path can be bound only once, so
// further workers get a duplicate of the first socket and share its accept queue.
int one_more(const Listening& opened, const SocketAddress& address, unsigned unix_mode,
             bool dual_stack) {
  if (address.family() != AF_UNIX || opened.sockets.empty())
    return listen_on(address, unix_mode, true, dual_stack);
  const int fd = ::fcntl(opened.sockets.front(), F_DUPFD_CLOEXEC, 0);
  return fd < 0 ? -errno : fd;
}

// Returns whether some listener in the settings will bind the IP address and port in `address`. The
// listener may name that IP address itself, or a wildcard such as 0.0.0.0 that includes it.
bool is_reserved_in(const Settings& settings, const Endpoint& address) {
  const auto covers = [&](const Endpoint& other) {
    return other.port == address.port && other.port != 0 &&
           (other == address || (is_wildcard(other) && is_ipv6(other) == is_ipv6(address)));
  };
  return std::ranges::any_of(settings.listen, covers, &ListenSettings::address) ||
         (settings.peer && covers(settings.peer->address)) ||
         (settings.admin && covers(settings.admin->address)) ||
         (settings.dns && covers(settings.dns->address));
}

Result<Listening> listen_for_clients(const Settings& settings, ListenSettings listener) {
  const unsigned workers = settings.node.workers;
  const std::vector<SocketAddress> addresses = addresses_to_bind(listener.address).value_or({});
  std::vector<Endpoint> loopbacks;
  for (const SocketAddress& each : addresses) {
    const Endpoint numeric = parse_endpoint(address_text(each, false)).value_or({});
    if (addresses.size() > 1 && !is_reserved_in(settings, numeric)) loopbacks.push_back(numeric);
  }
  if (!loopbacks.empty()) listener.address = loopbacks.front();
  Result<Listening> opened = listen_for_workers(listener, workers);
  if (!opened.ok() || loopbacks.size() < 2) return opened;
  std::vector<int>& sockets = opened->sockets;
  listener.address = tcp_endpoint(loopbacks.back().host, local_address(sockets.front()).port());
  if (const Result<Listening> second = listen_for_workers(listener, workers); second.ok()) {
    sockets.insert(sockets.end(), second->sockets.begin(), second->sockets.end());
  } else {
    warn_of_unbound_loopback(second.error().message);
  }
  return opened;
}

// Opens the port for other nodes. At [::] it includes IPv4, unless another listener has that port.
Result<Listening> listen_for_peers(const Settings& settings, const ListenSettings& listener) {
  const unsigned workers = settings.node.workers;
  const Endpoint& address = listener.address;
  // The admin and DNS listeners open later, so bind() cannot show a conflict with them yet.
  const auto has_same_port = [&address](const auto& other) {
    return other && address.port != 0 && other->address.port == address.port;
  };
  if (!has_same_port(settings.admin) && !has_same_port(settings.dns)) {
    if (Result<Listening> both = listen_for_workers(listener, workers, true); both.ok())
      return both;
  }
  Result<Listening> opened = listen_for_workers(listener, workers);
  if (opened.ok() && opened->text.starts_with("[::]:")) {
    log_warning("peer_ipv4_not_bound",
                {{"addr", opened->text}, {"reason", "another listener has this port on IPv4"}});
  }
  return opened;
}

}  // namespace

Result<Listening> listen_for_workers(const ListenSettings& settings, unsigned workers,
                                     bool dual_stack) {
  const std::string name = to_string(settings.address);
  const auto fault = [&name](std::string_view why, std::string_view advice) {
    return system_fault("cannot listen on " + name + ": " + std::string(why) + std::string(advice));
  };
  Result<SocketAddress> address = address_to_bind(settings.address);
  if (!address.ok())
    return fault(address.error().message, "; write a numeric address, or a name that resolves");
  if (settings.logs_in() && is_loopback(settings.address) && is_remote(*address)) {
    return fault("it logs in for its clients, and the name leads beyond loopback",
                 "; write 127.0.0.1");
  }
  if (shared_with_another(*address, dual_stack)) {
    return fault(std::strerror(EADDRINUSE), advice_on_listening(EADDRINUSE));
  }
  Listening opened;
  while (opened.sockets.size() < workers) {
    const int fd = one_more(opened, *address, settings.unix_mode, dual_stack);
    if (fd < 0) {
      close_all({opened});
      return fault(std::strerror(-fd), advice_on_listening(-fd));
    }
    opened.sockets.push_back(fd);
    if (address->family() == AF_UNIX) {
      opened.socket_file = settings.address.path;
    } else {
      *address = local_address(fd);
    }
  }
  opened.text = address_text(*address, false);
  return opened;
}

Result<std::vector<Listening>> open_listeners(const Settings& settings) {
  std::vector<ListenSettings> wanted = settings.listen;
  if (settings.peer) wanted.emplace_back().address = settings.peer->address;
  std::vector<Listening> listening;
  for (const ListenSettings& each : wanted) {
    const bool is_peer_port = listening.size() == settings.listen.size();
    Result<Listening> opened =
        is_peer_port ? listen_for_peers(settings, each) : listen_for_clients(settings, each);
    if (!opened.ok()) {
      close_all(listening);
      return opened.error();
    }
    listening.push_back(std::move(*opened));
  }
  return listening;
}

void warn_of_unbound_loopback(const std::string& reason) {
  log_warning("loopback_not_bound", {{"reason", reason}});
}

void remove_socket_files(const std::vector<Listening>& listening) {
  for (const Listening& each : listening) {
    if (!each.socket_file.empty()) ::unlink(each.socket_file.c_str());
  }
}

void close_all(const std::vector<Listening>& listening) {
  for (const Listening& each : listening) {
    for (const int fd : each.sockets) ::close(fd);
  }
  remove_socket_files(listening);
}

std::string listening_elsewhere(const Endpoint& wanted) {
  if (wanted.kind != Endpoint::Kind::kTcp) return "";
  const std::optional<SocketAddress> address = numeric_address(wanted);
  if (!address || !is_local_address(*address)) return "";
  for (const TcpListener& each : tcp_listeners(wanted.port).value_or(std::vector<TcpListener>())) {
    if (each.address != wanted && !is_wildcard(each.address)) return to_string(each.address);
  }
  return "";
}

}  // namespace azimuth
