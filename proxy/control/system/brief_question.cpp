#include "proxy/control/system/brief_question.h"

#include <fcntl.h>
#include <poll.h>

#include <array>
#include <cerrno>
#include <cstring>

#include "conf/limits.h"
#include "proxy/base/clock.h"
#include "proxy/net/files.h"
#include "proxy/net/host_addresses.h"
#include "proxy/net/socket.h"

namespace azimuth {
namespace {

constexpr std::size_t kBriefAnswerBytesMax = 16 * kMiB;

// await_socket() and exchange_on() return 0 or -errno.
int await_socket(int fd, short events, Instant deadline) {
  pollfd polled{fd, events, 0};
  const std::uint64_t left_ms = ms_until(deadline, clock_now());
  const int ready = left_ms == 0 ? 0 : ::poll(&polled, 1, static_cast<int>(left_ms));
  return ready == 0 ? -ETIMEDOUT : ready > 0 || errno == EINTR ? 0 : -errno;
}

int exchange_on(int fd, std::string_view request,
                const std::function<bool(std::string_view)>& enough, Instant deadline,
                BriefAnswer& answer) {
  if (const int error = await_socket(fd, POLLOUT, deadline); error != 0) return error;
  if (const int error = connect_result(fd); error != 0) return error;
  answer.connected = true;
  std::array<char, 16 * kKiB> block{};
  while (!request.empty() || !enough(answer.bytes)) {
    if (answer.bytes.size() >= kBriefAnswerBytesMax) return -EMSGSIZE;
    const bool sends = !request.empty();
    if (const int error = await_socket(fd, sends ? POLLOUT : POLLIN, deadline)) return error;
    const ssize_t n = sends ? ::send(fd, request.data(), request.size(), MSG_NOSIGNAL)
                            : ::recv(fd, block.data(), block.size(), 0);
    if (n == 0) break;
    if (n < 0 && errno != EAGAIN && errno != EINTR) return -errno;
    if (n > 0 && sends) request.remove_prefix(static_cast<std::size_t>(n));
    if (n > 0 && !sends) answer.bytes.append(block.data(), static_cast<std::size_t>(n));
  }
  return 0;
}

}  // namespace

BriefAnswer ask_until(const SocketAddress& server, std::string_view request,
                      const std::function<bool(std::string_view)>& enough, std::uint32_t wait_ms,
                      int* kept) {
  BriefAnswer answer;
  const OwnedFd socket(connect_to(server));
  const Instant deadline = clock_now() + milliseconds(wait_ms);
  const int error =
      socket.fd < 0 ? socket.fd : exchange_on(socket.fd, request, enough, deadline, answer);
  answer.error = error != 0 ? std::strerror(-error) : "";
  if (kept != nullptr && enough(answer.bytes)) *kept = ::fcntl(socket.fd, F_DUPFD_CLOEXEC, 0);
  return answer;
}

std::optional<std::string> ask_briefly(const Endpoint& server, std::string_view request,
                                       std::string_view wanted, std::uint32_t wait_ms) {
  const auto enough = [wanted](std::string_view got) { return got.find(wanted) != got.npos; };
  const Result<SocketAddress> address = address_to_dial(server, milliseconds(wait_ms));
  if (!address.ok()) return std::nullopt;
  const BriefAnswer answer = ask_until(*address, request, enough, wait_ms);
  return answer.connected ? std::optional(answer.bytes) : std::nullopt;
}

int process_behind(const Endpoint& server) {
  if (server.kind != Endpoint::Kind::kUnix) return 0;
  const OwnedFd socket(connect_to(numeric_address(server).value_or(SocketAddress())));
  ucred peer{};
  socklen_t size = sizeof peer;
  return ::getsockopt(socket.fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 ? peer.pid : 0;
}

}  // namespace azimuth
