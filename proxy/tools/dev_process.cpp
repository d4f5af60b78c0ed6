#include "proxy/tools/dev_process.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <filesystem>

namespace azimuth {

namespace {

Error errno_error(const std::string& what, int code) {
  return system_fault(what + ": " + std::strerror(code));
}

sockaddr_in loopback(uint16_t port) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(port);
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  return address;
}

class Socket {
 public:
  Socket() : fd_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {}
  ~Socket() {
    if (fd_ >= 0) ::close(fd_);
  }
  Socket(const Socket&) = delete;
  Socket& operator=(const Socket&) = delete;
  // The port it is bound to; nothing if that one is taken.
  std::optional<uint16_t> bind(uint16_t port) const {
    const int on = 1;
    ::setsockopt(fd_, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    sockaddr_in address = loopback(port);
    socklen_t size = sizeof address;
    if (::bind(fd_, reinterpret_cast<sockaddr*>(&address), size) != 0) return std::nullopt;
    if (::getsockname(fd_, reinterpret_cast<sockaddr*>(&address), &size) != 0) return std::nullopt;
    return ntohs(address.sin_port);
  }

 private:
  int fd_;
};

void remove_directory(const std::string& path) {
  // A process that is just dying may still add a file to it.
  for (int tries = 0; tries < 50; ++tries) {
    std::error_code failed;
    std::filesystem::remove_all(path, failed);
    if (!std::filesystem::exists(path, failed)) return;
    ::usleep(20'000);
  }
}

// Waits in a session of its own, deaf to the terminal, holding nothing of its parent's open but the
// pipe; then cleans up.
[[noreturn]] void be_janitor(int life, const std::string& path) {
  ::setsid();
  for (const int number : {SIGINT, SIGTERM, SIGHUP, SIGQUIT}) std::signal(number, SIG_IGN);
  ::prctl(PR_SET_NAME, "dev-janitor");
  const int null = ::open("/dev/null", O_RDWR | O_CLOEXEC);
  for (const int standard : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) ::dup2(null, standard);
  ::dup2(life, STDERR_FILENO + 1);
  ::close_range(STDERR_FILENO + 2, ~0u, 0);
  char byte = 0;
  while (::read(STDERR_FILENO + 1, &byte, 1) < 0 && errno == EINTR) {
  }
  remove_directory(path);
  ::_exit(0);
}

}  // namespace

bool port_is_free(uint16_t port) {
  const Socket socket;
  return socket.bind(port).has_value();
}

std::optional<uint16_t> any_free_port() {
  const Socket socket;
  return socket.bind(0);
}

Outcome TemporaryDirectory::make() {
  const char* base = std::getenv("TMPDIR");
  std::string name = std::string(base != nullptr && *base != '\0' ? base : "/tmp");
  name += "/azimuth-dev-XXXXXX";
  if (::mkdtemp(name.data()) == nullptr) return errno_error("cannot make " + name, errno);
  path_ = name;
  int ends[2];
  if (::pipe2(ends, O_CLOEXEC) != 0) return errno_error("cannot make a pipe", errno);
  janitor_ = ::fork();
  if (janitor_ == 0) {
    ::close(ends[1]);
    be_janitor(ends[0], path_);
  }
  ::close(ends[0]);
  life_ = ends[1];
  if (janitor_ < 0) return errno_error("cannot fork", errno);
  return Done{};
}

TemporaryDirectory::~TemporaryDirectory() {
  if (!path_.empty()) remove_directory(path_);
  if (life_ >= 0) ::close(life_);
  if (janitor_ > 0) ::waitpid(janitor_, nullptr, 0);
}

}  // namespace azimuth
