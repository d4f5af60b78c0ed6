#include "proxy/net/return_path.h"

#include <cerrno>

namespace azimuth {

void ReturnPath::enable(int fd, int family) {
  const int on = 1;
  if (family == AF_INET6) {
    ::setsockopt(fd, IPPROTO_IPV6, IPV6_RECVPKTINFO, &on, sizeof(on));  // covers mapped IPv4 too
  } else {
    ::setsockopt(fd, IPPROTO_IP, IP_PKTINFO, &on, sizeof(on));
  }
}

msghdr ReturnPath::message_of(iovec& bytes) {
  msghdr message{};
  message.msg_name = &sender_.storage;
  message.msg_namelen = sender_.size;
  message.msg_iov = &bytes;
  message.msg_iovlen = 1;
  message.msg_control = packet_info_.data();
  message.msg_controllen = packet_info_bytes_;
  return message;
}

ssize_t ReturnPath::receive(int fd, std::span<char> buffer) {
  iovec bytes{buffer.data(), buffer.size()};
  msghdr message = message_of(bytes);
  message.msg_namelen = sizeof(sender_.storage);
  message.msg_controllen = packet_info_.size();
  const ssize_t size = ::recvmsg(fd, &message, 0);
  if (size < 0) return -errno;
  sender_.size = message.msg_namelen;
  packet_info_bytes_ = message.msg_controllen;
  return size;
}

bool ReturnPath::answer(int fd, std::string_view datagram) {
  iovec bytes{const_cast<char*>(datagram.data()), datagram.size()};
  const msghdr message = message_of(bytes);
  if (cmsghdr* const info = CMSG_FIRSTHDR(&message)) {
    // Clear the interface index, so that the routing table picks the outgoing interface.
    if (info->cmsg_level == IPPROTO_IP) {
      reinterpret_cast<in_pktinfo*>(CMSG_DATA(info))->ipi_ifindex = 0;
    } else {
      reinterpret_cast<in6_pktinfo*>(CMSG_DATA(info))->ipi6_ifindex = 0;
    }
    if (::sendmsg(fd, &message, 0) >= 0) return true;
  }
  // Fall back to letting the kernel choose the source address. Some addresses can receive datagrams
  // but are refused as a source, such as an address that is local only through a route.
  return ::sendto(fd, datagram.data(), datagram.size(), 0, sender_.get(), sender_.size) >= 0;
}

}  // namespace azimuth
