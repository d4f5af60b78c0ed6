#include "proxy/setup/launch.h"

#include <fcntl.h>
#include <grp.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <vector>

#include "proxy/setup/refusal.h"

namespace azimuth::setup {
namespace {

// Starts a program, found by the PATH. `prepare` runs in the child, and says whether to go on.
template <class Prepare>
pid_t spawn(std::vector<std::string> words, const Prepare& prepare) {
  std::vector<char*> argv;
  argv.reserve(words.size() + 1);
  for (std::string& word : words) argv.push_back(word.data());
  argv.push_back(nullptr);
  std::fflush(nullptr);
  const pid_t child = ::fork();
  if (child < 0) throw Refusal("cannot start " + words[0] + ": " + std::strerror(errno));
  if (child > 0) return child;
  if (prepare()) ::execvp(argv[0], argv.data());
  std::perror(argv[0]);
  ::_exit(127);
}

// Whether the program exits with 0. Without `shown`, its output goes nowhere.
bool succeeds(std::vector<std::string> words, bool shown) {
  const pid_t child = spawn(std::move(words), [shown] {
    const int sink = shown ? STDERR_FILENO : ::open("/dev/null", O_WRONLY | O_CLOEXEC);
    return ::dup2(sink, STDOUT_FILENO) >= 0 && ::dup2(sink, STDERR_FILENO) >= 0;
  });
  int status = 0;
  return ::waitpid(child, &status, 0) == child && status == 0;
}

}  // namespace

bool has_service(const Home& home) {
  return home.is_system && home.owner && ::access("/run/systemd/system", F_OK) == 0 &&
         succeeds({"systemctl", "cat", "azimuth.service"}, false);
}

Launch::Launch(const Home& home) {
  sigemptyset(&signals_);
  if (has_service(home)) {
    // A restart, since the unit may be retrying with the package's sample.
    if (succeeds({"systemctl", "--quiet", "enable", "azimuth.service"}, true) &&
        succeeds({"systemctl", "restart", "azimuth.service"}, true)) {
      return;
    }
    stop();
    throw Refusal("azimuth.service does not start: `journalctl -u azimuth` says why");
  }
  for (const int each : {SIGINT, SIGTERM, SIGHUP, SIGCHLD}) sigaddset(&signals_, each);
  sigset_t before;
  ::pthread_sigmask(SIG_BLOCK, &signals_, &before);
  const std::string program = std::filesystem::read_symlink("/proc/self/exe");
  child_ = spawn({program, "run", "--config", home.paths.settings()}, [&] {
    const auto& owner = home.owner;
    if (owner && (::setgroups(0, nullptr) != 0 || ::setgid(owner->group) != 0 ||
                  ::setuid(owner->user) != 0 || ::chdir("/") != 0)) {
      return false;
    }
    // In a session of its own, the node gets Ctrl-C once: a second signal would cut its drain
    // short.
    return ::setsid() >= 0 && ::prctl(PR_SET_PDEATHSIG, SIGTERM) == 0 &&
           ::dup2(STDERR_FILENO, STDOUT_FILENO) >= 0 &&
           ::pthread_sigmask(SIG_SETMASK, &before, nullptr) == 0;
  });
}

std::optional<int> Launch::wait(Duration time) {
  if (exit_code_) return exit_code_;
  const timespec span{time.ms / 1000, time.ms % 1000 * 1'000'000};
  const int signal = ::sigtimedwait(&signals_, nullptr, &span);
  if (is_service()) return std::nullopt;
  if (signal > 0 && signal != SIGCHLD) ::kill(child_, signal);
  // Any child: as a container's process 1, this process inherits orphans.
  int status = 0;
  for (pid_t ended = 0; (ended = ::waitpid(-1, &status, WNOHANG)) > 0;) {
    if (ended == child_) exit_code_ = WIFEXITED(status) ? WEXITSTATUS(status) : 1;
  }
  return exit_code_;
}

void Launch::stop() {
  if (is_service()) {
    succeeds({"systemctl", "--quiet", "disable", "--now", "azimuth.service"}, true);
    return;
  }
  if (!exit_code_) ::kill(child_, SIGTERM);
  while (!wait(seconds(1))) {
  }
}

}  // namespace azimuth::setup
