// Opening client endpoints, and seeing who listens already.
#include "proxy/control/system/listening.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <string>

#include "proxy/net/files.h"
#include "proxy/net/host_addresses.h"
#include "tests/catch.h"

namespace azimuth::listening_test {

namespace {

ListenSettings at(const Endpoint& endpoint) {
  ListenSettings settings;
  settings.address = endpoint;
  return settings;
}

}  // namespace

TEST_CASE("port 0 is chosen once and shared by the workers") {
  Result<Listening> opened = listen_for_workers(at(tcp_endpoint("127.0.0.1", 0)), 3);
  REQUIRE(opened.ok());
  REQUIRE(opened->sockets.size() == 3);
  for (const int fd : opened->sockets) CHECK(local_text(fd) == opened->text);
  // Though each socket would let another one in.
  const Result<Listening> again = listen_for_workers(at(*parse_endpoint(opened->text)), 1);
  REQUIRE_FALSE(again.ok());
  CHECK(again.error().message == "cannot listen on " + opened->text +
                                     ": Address already in use; stop what listens there, or "
                                     "choose another address");
  const Endpoint here = *parse_endpoint(opened->text);
  CHECK_FALSE(listen_for_workers(at(tcp_endpoint("0.0.0.0", here.port)), 1).ok());
  const Result<Listening> beside = listen_for_workers(at(tcp_endpoint("127.0.0.2", here.port)), 1);
  REQUIRE(beside.ok());
  close_all({*opened, *beside});
}

TEST_CASE("a peer port at the IPv6 wildcard includes IPv4 unless another listener has that port") {
  const SocketAddress any = peer_address("[::]:0");
  if (!can_bind(any)) return;  // this machine has no IPv6
  // This socket never listens. It keeps the kernel from giving the port to another test.
  const OwnedFd holder(::socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0));
  set_dual_stack(holder.fd, true);
  REQUIRE(::bind(holder.fd, any.get(), any.size) == 0);
  const int on = 1;
  ::setsockopt(holder.fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
  const Endpoint ipv4 = tcp_endpoint("127.0.0.1", local_address(holder.fd).port());

  Settings settings;
  settings.node.workers = 2;
  settings.peer.emplace().address = tcp_endpoint("::", ipv4.port);
  const auto includes_ipv4 = [&settings] {
    const Result<std::vector<Listening>> opened = open_listeners(settings);
    REQUIRE(opened.ok());
    CHECK_FALSE(open_listeners(settings).ok());  // a second node must not share the IPv6 port
    int only_ipv6 = 0;
    socklen_t size = sizeof(only_ipv6);
    ::getsockopt(opened->back().sockets.back(), IPPROTO_IPV6, IPV6_V6ONLY, &only_ipv6, &size);
    close_all(*opened);
    return only_ipv6 == 0;
  };
  CHECK(includes_ipv4());

  const Result<Listening> other = listen_for_workers(at(ipv4), 1);
  REQUIRE(other.ok());
  CHECK_FALSE(includes_ipv4());
  close_all({*other});

  settings.admin.emplace().address = ipv4;
  CHECK_FALSE(includes_ipv4());
}

TEST_CASE("a UNIX socket's file is there while it is open") {
  char directory[] = "/tmp/azimuth-listening-XXXXXX";
  REQUIRE(::mkdtemp(directory) != nullptr);
  const std::string path = std::string(directory) + "/s";
  ListenSettings settings = at(unix_endpoint(path));
  settings.unix_mode = 0600;
  Result<Listening> opened = listen_for_workers(settings, 2);
  REQUIRE(opened.ok());
  CHECK(opened->text == "unix:" + path);
  struct stat file {};
  REQUIRE(::stat(path.c_str(), &file) == 0);
  CHECK((file.st_mode & 0777) == 0600);
  CHECK_FALSE(listen_for_workers(settings, 1).ok());
  close_all({*opened});
  CHECK(::stat(path.c_str(), &file) != 0);
  CHECK(::rmdir(directory) == 0);
}

TEST_CASE("what stands in the way is explained") {
  const auto message = [](const Endpoint& endpoint) {
    const Result<Listening> opened = listen_for_workers(at(endpoint), 1);
    return opened.ok() ? std::string("opened") : opened.error().message;
  };
  CHECK(message(tcp_endpoint("192.0.2.1", 6380)).find("no such address") != std::string::npos);
  CHECK(message(unix_endpoint("/nonexistent/azimuth.sock")).find("make the directory") !=
        std::string::npos);
  CHECK(message(tcp_endpoint("no-such-host.invalid", 6380)).find("numeric address") !=
        std::string::npos);
}

}  // namespace azimuth::listening_test
