#include "proxy/control/brief_question.h"

#include <poll.h>

#include "conf/limits.h"
#include "proxy/net/owned_fd.h"
#include "proxy/net/socket.h"

namespace azimuth {
namespace {

bool becomes_ready(int fd, short events, std::uint32_t wait_ms) {
  pollfd polled{fd, events, 0};
  return ::poll(&polled, 1, static_cast<int>(wait_ms)) > 0;
}

int dial_briefly(const Endpoint& server) {
  std::string error;
  const std::optional<SocketAddress> address = resolve_address(server, error);
  return address ? connect_to(*address) : -1;
}

}  // namespace

std::optional<std::string> ask_briefly(const Endpoint& server, std::string_view request,
                                       std::string_view wanted, std::uint32_t wait_ms) {
  const int fd = dial_briefly(server);
  if (fd < 0) return std::nullopt;
  const OwnedFd socket(fd);
  if (!becomes_ready(fd, POLLOUT, wait_ms) || connect_result(fd) != 0) return std::nullopt;
  std::string got;
  if (::send(fd, request.data(), request.size(), MSG_NOSIGNAL) < 0) return got;
  while (got.size() < 64 * kKiB && got.find(wanted) == got.npos &&
         becomes_ready(fd, POLLIN, wait_ms)) {
    char block[4096];
    const ssize_t n = ::recv(fd, block, sizeof block, 0);
    if (n <= 0) break;
    got.append(block, static_cast<size_t>(n));
  }
  return got;
}

int process_behind(const Endpoint& server) {
  const int fd = server.kind == Endpoint::Kind::kUnix ? dial_briefly(server) : -1;
  if (fd < 0) return 0;
  const OwnedFd socket(fd);
  ucred peer{};
  socklen_t size = sizeof peer;
  return ::getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 ? peer.pid : 0;
}

}  // namespace azimuth
