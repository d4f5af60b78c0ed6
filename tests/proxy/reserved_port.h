// Reserves a port of 127.0.0.1, so that the kernel gives it to no other test. The socket is bound
// with SO_REUSEADDR but does not listen, so a server that the test starts can still listen on that
// port.
#pragma once

#include <sys/socket.h>

#include "proxy/net/files.h"
#include "proxy/net/socket.h"
#include "tests/catch.h"

namespace azimuth::stage {

class ReservedPort {
 public:
  ReservedPort() {
    const int on = 1;
    REQUIRE(::setsockopt(socket_.fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0);
    const SocketAddress any = *numeric_address(tcp_endpoint("127.0.0.1", 0));
    REQUIRE(::bind(socket_.fd, any.get(), any.size) == 0);
  }

  SocketAddress address() const { return local_address(socket_.fd); }

 private:
  const OwnedFd socket_{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
};

}  // namespace azimuth::stage
