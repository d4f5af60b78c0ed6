#include "proxy/control/system/child.h"

#include <fcntl.h>
#include <grp.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "conf/quoted.h"
#include "proxy/net/files.h"

namespace azimuth {
namespace {

constexpr int kEndingSignals[] = {SIGTERM, SIGINT, SIGHUP};

// Sets up the forked child and executes `program`. Returns only on failure, with an errno. This
// function may only make system calls, because another thread of the parent may have held a lock,
// such as malloc's, at the time of the fork.
int become(const char* program, char* const* arguments, const Child::Options& options,
           pid_t parent) {
  ::setsid();
  if (options.user != 0 && (::setgroups(0, nullptr) != 0 || ::setgid(options.group) != 0 ||
                            ::setuid(options.user) != 0 || ::chdir("/") != 0)) {
    return errno;
  }
  // The parent may die before prctl() takes effect, so check getppid() afterwards.
  if (::prctl(PR_SET_PDEATHSIG, options.at_parent_death) != 0) return errno;
  if (::getppid() != parent) return ESRCH;
  const int null = ::open("/dev/null", O_RDWR | O_CLOEXEC);
  ::dup2(null, STDIN_FILENO);
  ::dup2(options.output < 0 ? null : options.output, STDOUT_FILENO);
  ::dup2(options.errors < 0 ? null : options.errors, STDERR_FILENO);
  ::close_range(STDERR_FILENO + 1, ~0U, CLOSE_RANGE_CLOEXEC);
  if (options.inherited >= 0) ::fcntl(options.inherited, F_SETFD, 0);
  for (const int number : kEndingSignals) ::signal(number, SIG_DFL);
  sigset_t none;
  sigemptyset(&none);
  ::sigprocmask(SIG_SETMASK, &none, nullptr);
  ::execvp(program, arguments);
  return errno;
}

}  // namespace

std::string Child::End::text() const {
  return signal != 0 ? "was ended by signal " + std::to_string(signal)
                     : "ended with exit code " + std::to_string(exit_code);
}

Outcome Child::start(std::vector<std::string> command, const Options& options) {
  const std::string program = command[0];
  if (program == kOwnProgram) command[0] = "azimuth";  // the name that people look for in `ps`
  std::vector<char*> arguments(command.size() + 1);
  std::ranges::transform(command, arguments.begin(), [](std::string& word) { return word.data(); });
  const auto failed = [&program](int error) {
    return make_error(error == ENOENT ? ErrorCode::kUnavailable : ErrorCode::kSystem, Fault::kSelf,
                      "cannot start " + printable(program) + ": " + std::strerror(error));
  };

  // Reset SIGCHLD, in case this process was started with that signal ignored. The kernel would then
  // discard the child's exit status.
  ::signal(SIGCHLD, SIG_DFL);
  int ends[2];
  if (::pipe2(ends, O_CLOEXEC) != 0) return failed(errno);
  const OwnedFd report(ends[0]);
  // Block signals across fork(), so that this process's handlers cannot run in the child.
  const HeldSignals held;
  const pid_t parent = ::getpid(), pid = ::fork();
  int error = errno;
  if (pid == 0) {
    error = become(program.c_str(), arguments.data(), options, parent);
    ::_exit(::write(ends[1], &error, sizeof error) < 0 ? 126 : 127);
  }
  ::close(ends[1]);
  if (pid < 0) return failed(error);
  if (::read(report.fd, &error, sizeof error) > 0) {
    ::waitpid(pid, nullptr, 0);
    return failed(error);
  }
  pid_ = pid;
  running_ = true;
  return Done{};
}

std::optional<Child::End> Child::take_end() {
  int status = 0;
  if (!running_ || ::waitpid(pid_, &status, WNOHANG) == 0) return std::nullopt;
  running_ = false;
  return WIFSIGNALED(status) ? End{0, WTERMSIG(status)} : End{WEXITSTATUS(status), 0};
}

void Child::signal(int number) const {
  if (pid_ != 0) ::kill(-pid_, number);
}

void reap_orphans(int own) {
  while (::getpid() == 1) {
    siginfo_t ended{};
    if (::waitid(P_ALL, 0, &ended, WEXITED | WNOHANG | WNOWAIT) != 0) return;
    if (ended.si_pid == 0 || ended.si_pid == own) return;
    ::waitpid(ended.si_pid, nullptr, 0);
  }
}

HeldSignals::HeldSignals() {
  sigemptyset(&held_);
  for (const int number : kEndingSignals) sigaddset(&held_, number);
  ::pthread_sigmask(SIG_BLOCK, &held_, &before_);
}

HeldSignals::~HeldSignals() { ::pthread_sigmask(SIG_SETMASK, &before_, nullptr); }

int HeldSignals::take(std::uint32_t wait_ms) const {
  const timespec wait{0, static_cast<long>(wait_ms) * 1'000'000};
  return std::max(::sigtimedwait(&held_, nullptr, &wait), 0);
}

}  // namespace azimuth
