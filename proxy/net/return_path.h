// Answers a UDP datagram from the address to which it was sent. On a machine with several
// addresses, the kernel may pick another source for a wildcard socket. The asker's stateful
// firewall or connected socket would drop that answer. Owned by the socket's thread.
#pragma once

#include <netinet/in.h>
#include <sys/socket.h>

#include <array>
#include <span>
#include <string_view>

#include "proxy/net/socket.h"

namespace azimuth {

class ReturnPath {
 public:
  // Makes the UDP socket `fd` report each datagram's destination. Call it before bind().
  static void enable(int fd, int family);

  // Receives one datagram, and remembers its source and destination addresses for answer(). Returns
  // the datagram's size, or -errno.
  ssize_t receive(int fd, std::span<char> buffer);
  const SocketAddress& sender() const { return sender_; }
  // Sends to sender(). Returns false if the kernel does not take the datagram.
  bool answer(int fd, std::string_view datagram);

 private:
  msghdr message_of(iovec& bytes);

  SocketAddress sender_;
  alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(in6_pktinfo))> packet_info_{};
  std::size_t packet_info_bytes_ = 0;
};

}  // namespace azimuth
