// Simulated system calls for sockets and clocks. They operate on the Program that is currently
// running. The linker's option --wrap redirects the product's calls here, and tests/CMakeLists.txt
// takes the names to wrap from this file. Shared libraries still make the real system calls.
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/timerfd.h>

#include <algorithm>
#include <cstring>

#include "tests/sim/os/local_files.h"
#include "tests/sim/os/program.h"

namespace azimuth::sim {
namespace {

constexpr std::uint32_t kSimulatedNet = 0x0a000000;  // 10.0.0.0

Program& caller() { return *Program::current; }

// Converts a kernel-style result to libc's convention: for a negative result (-errno), sets errno
// and returns -1.
template <class Number>
Number as_libc(Number result) {
  if (result >= 0) return result;
  errno = static_cast<int>(-result);
  return -1;
}

ssize_t read_file(int fd, void* to, std::size_t most, bool consumes) {
  File& file = *caller().file(fd);
  const std::size_t size = file.input().copy(static_cast<char*>(to), most);
  if (size == 0) return as_libc(file.why_no_input());
  if (consumes) file.consume(size);
  return static_cast<ssize_t>(size);
}

Address address_in(const sockaddr_in* text) {
  const std::uint32_t ip = ntohl(text->sin_addr.s_addr);
  return {ip == INADDR_LOOPBACK ? caller().machine : ip - kSimulatedNet, ntohs(text->sin_port)};
}

int give_address(Address address, sockaddr* to, socklen_t* size) {
  sockaddr_in text{};
  text.sin_family = AF_INET;
  text.sin_port = htons(address.port);
  text.sin_addr.s_addr = htonl(kSimulatedNet + static_cast<std::uint32_t>(address.machine));
  std::memcpy(to, &text, *size = sizeof text);
  return 0;
}

// Implements TCP_INFO, but only for connections between regions. It reports the round-trip time,
// from which azimuth derives a link's timeouts.
int describe_tcp(int fd, void* to) {
  const auto socket = caller().file<Socket>(fd);
  const Network& network = caller().tcp.network;
  if (!socket->connected() || !network.is_far(socket->local().machine, socket->remote().machine))
    return as_libc(-ENOPROTOOPT);
  tcp_info& info = *static_cast<tcp_info*>(to);
  info.tcpi_state = TCP_ESTABLISHED;
  info.tcpi_rtt = static_cast<std::uint32_t>(network.weather.far_round_trip / us(1));
  return 0;
}

}  // namespace

// NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming): the linker's names
extern "C" {

// --- connections ---------------------------------------------------------------------------------

int __wrap_socket(int, int type, int) {
  if (caller().killed()) return as_libc(-ENETDOWN);
  if ((type & SOCK_DGRAM) != 0) return caller().open(std::make_shared<DatagramFile>());
  return caller().open(caller().tcp.make_socket({caller().machine, 0}));
}

int __wrap_connect(int fd, const sockaddr_in* to, socklen_t) {
  if (to->sin_family == AF_UNSPEC) {
    caller().file<Socket>(fd)->abort();
    return 0;
  }
  if (to->sin_family != AF_INET) return as_libc(-EAFNOSUPPORT);
  // Connecting a UDP socket need not do anything here, because azimuth does so only to ask for the
  // MTU.
  if (caller().file<DatagramFile>(fd) != nullptr) return 0;
  caller().file<Socket>(fd)->connect(address_in(to));
  return as_libc(-EINPROGRESS);
}

// Binds only UDP sockets. A TCP socket keeps the free port that it got at its creation.
int __wrap_bind(int fd, const sockaddr_in* address, socklen_t) {
  if (auto* const socket = caller().file<DatagramFile>(fd)) {
    socket->address = address_in(address);
    caller().tcp.datagram_sockets[socket->address] = socket->weak_from_this();
  }
  return 0;
}

int __wrap_listen(int fd, int) {
  caller().listen(fd);
  return 0;
}

int __wrap_accept4(int fd, sockaddr*, socklen_t*, int) {
  std::shared_ptr<Socket> socket = caller().file<Backlog>(fd)->take();
  return socket ? caller().open(std::move(socket)) : as_libc(-EAGAIN);
}

int __wrap_shutdown(int fd, int) {
  caller().file<Socket>(fd)->hang_up();
  return 0;
}

int __wrap_close(int fd) {
  if (fd < 0) return as_libc(-EBADF);
  caller().close(fd);
  return 0;
}

int __wrap_getsockname(int fd, sockaddr* to, socklen_t* size) {
  if (const auto* const port = caller().file<Backlog>(fd))
    return give_address(port->address, to, size);
  const Socket* const socket = caller().file<Socket>(fd);
  return socket != nullptr ? give_address(socket->local(), to, size) : as_libc(-EBADF);
}

int __wrap_getpeername(int fd, sockaddr* to, socklen_t* size) {
  const Socket* const socket = caller().file<Socket>(fd);
  if (socket == nullptr || !socket->connected()) return as_libc(-ENOTCONN);
  return give_address(socket->remote(), to, size);
}

int __wrap_setsockopt(int fd, int level, int option, const int* value, socklen_t) {
  if (level == SOL_SOCKET && option == SO_RCVLOWAT)
    caller().file<Socket>(fd)->set_wake_bytes(static_cast<std::size_t>(*value));
  return 0;
}

int __wrap_getsockopt(int fd, int level, int option, int* value, socklen_t*) {
  if (level == IPPROTO_TCP && option == TCP_INFO) return describe_tcp(fd, value);
  if (level == IPPROTO_IP && option == IP_MTU) {
    *value = Network::kMtu;
    return 0;
  }
  if (level != SOL_SOCKET || option != SO_ERROR) return as_libc(-ENOPROTOOPT);
  *value = caller().file<Socket>(fd)->take_error();
  return 0;
}

int __wrap_ioctl(int fd, unsigned long request, int* value) {
  if (request != FIONREAD) return as_libc(-ENOTTY);
  *value = static_cast<int>(caller().file(fd)->input().size());
  return 0;
}

// --- bytes ---------------------------------------------------------------------------------------

ssize_t __wrap_read(int fd, void* to, size_t most) { return read_file(fd, to, most, true); }

ssize_t __wrap_recv(int fd, void* to, size_t most, int flags) {
  return read_file(fd, to, most, (flags & MSG_PEEK) == 0);
}

// With _FORTIFY_SOURCE, read() and recv() are called under these names.
ssize_t __wrap___read_chk(int fd, void* to, size_t most, size_t) {
  return __wrap_read(fd, to, most);
}
ssize_t __wrap___recv_chk(int fd, void* to, size_t most, size_t, int flags) {
  return __wrap_recv(fd, to, most, flags);
}

ssize_t __wrap_send(int fd, const char* bytes, size_t size, int) {
  return as_libc(caller().file(fd)->write({bytes, size}));
}

ssize_t __wrap_sendmsg(int fd, const msghdr* message, int flags) {
  // Stop gathering buffers at this size. That is safe, because callers must handle a short write
  // anyway.
  constexpr std::size_t kEnoughBytes = 262'144;
  std::string joined;
  for (std::size_t i = 0; i < message->msg_iovlen && joined.size() < kEnoughBytes; ++i)
    joined.append(static_cast<char*>(message->msg_iov[i].iov_base), message->msg_iov[i].iov_len);
  return __wrap_send(fd, joined.data(), joined.size(), flags);
}

ssize_t __wrap_write(int fd, const char* bytes, size_t size) {
  return __wrap_send(fd, bytes, size, 0);
}

ssize_t __wrap_sendto(int fd, const char* bytes, size_t size, int, const sockaddr_in* to,
                      socklen_t) {
  caller().send(fd, address_in(to), {bytes, size});
  return static_cast<ssize_t>(size);
}

// Receives one datagram. No IP_PKTINFO is returned to say which local address it was sent to,
// because a simulated machine has only one address.
ssize_t __wrap_recvmsg(int fd, msghdr* message, int) {
  auto& waiting = caller().file<DatagramFile>(fd)->waiting;
  if (waiting.empty() || caller().killed()) return as_libc(-EAGAIN);
  give_address(waiting.front().first, static_cast<sockaddr*>(message->msg_name),
               &message->msg_namelen);
  message->msg_controllen = 0;
  const iovec& to = *message->msg_iov;
  const std::size_t size = waiting.front().second.copy(static_cast<char*>(to.iov_base), to.iov_len);
  waiting.pop_front();
  return static_cast<ssize_t>(size);
}

int __wrap_pipe2(int ends[2], int) {
  const auto pipe = std::make_shared<Pipe>();
  ends[0] = caller().open(pipe);
  ends[1] = caller().open(pipe);
  return 0;
}

ssize_t __wrap_splice(int from, loff_t*, int to, loff_t*, size_t most, unsigned) {
  File& source = *caller().file(from);
  if (source.input().empty()) return as_libc(source.why_no_input());
  const ssize_t moved = caller().file(to)->write(source.input().substr(0, most));
  if (moved > 0) source.consume(static_cast<std::size_t>(moved));
  return as_libc(moved);
}

// --- time and chance -----------------------------------------------------------------------------

// Every clock id gives the same time, and no time passes while code runs.
int __wrap_clock_gettime(clockid_t, timespec* now) {
  const std::int64_t micros = caller().clock.micros_at(caller().tcp.scheduler.now());
  *now = {micros / 1'000'000, micros % 1'000'000 * 1000};
  return 0;
}

int __wrap_timerfd_create(int, int) { return caller().open(std::make_shared<TimerFile>()); }

int __wrap_timerfd_settime(int fd, int, const itimerspec* at, itimerspec*) {
  const std::int64_t micros = at->it_value.tv_sec * 1'000'000 + at->it_value.tv_nsec / 1000;
  caller().file<TimerFile>(fd)->set(caller().tcp.scheduler, caller().clock.when_micros(micros));
  return 0;
}

ssize_t __wrap_getrandom(char* to, size_t size, unsigned) {
  std::generate_n(to, size, [] { return static_cast<char>(caller().tcp.random.next()); });
  return static_cast<ssize_t>(size);
}

// Replaces the libstdc++ function behind std::random_device::operator(), so that its numbers come
// from the run's seed.
unsigned __wrap__ZNSt13random_device9_M_getvalEv(void*) {
  return static_cast<unsigned>(caller().tcp.random.next());
}

}  // extern "C"
// NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming)

}  // namespace azimuth::sim
