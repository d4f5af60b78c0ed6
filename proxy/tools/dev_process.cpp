#include "proxy/tools/dev_process.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <list>

#include "proxy/net/owned_fd.h"
#include "proxy/net/socket.h"

namespace azimuth {

namespace {

Error errno_error(const std::string& what, int code) {
  return system_fault(what + ": " + std::strerror(code));
}

// Negative if `port` is taken.
int listen_on_loopback(uint16_t port) {
  const auto address = numeric_address(tcp_endpoint("127.0.0.1", port));
  return listen_on(address.value_or(SocketAddress()), 0, false);
}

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

bool port_is_free(uint16_t port) { return OwnedFd(listen_on_loopback(port)).fd >= 0; }

std::optional<uint16_t> any_free_port(const std::vector<uint16_t>& planned) {
  std::list<OwnedFd> tried;  // they stay open, so that the kernel offers another one
  while (tried.emplace_back(listen_on_loopback(0)).fd >= 0) {
    const uint16_t port = local_address(tried.back().fd).port();
    if (std::ranges::find(planned, port) == planned.end()) return port;
  }
  return std::nullopt;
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
