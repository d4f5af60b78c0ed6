// Opening client endpoints, and seeing who listens already.
#include "proxy/control/system/listening.h"

#include <sys/stat.h>
#include <unistd.h>

#include <string>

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
