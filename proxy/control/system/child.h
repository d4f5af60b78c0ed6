// Starts, signals and reaps child processes that must not outlive this process.
//
// Invariants: each child has its own session, so Ctrl-C reaches only the parent, which then stops
// the child cleanly. A child inherits only the descriptors in Options. Use only on the main thread,
// because the kernel sends a child its parent-death signal (PR_SET_PDEATHSIG) as soon as the thread
// that forked it exits, even if the process lives on.
#pragma once

#include <csignal>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "conf/result.h"

namespace azimuth {

// The path of the running executable. It works even after the file on disk was replaced.
inline constexpr const char* kOwnProgram = "/proc/self/exe";

class Child {
 public:
  struct Options {
    int at_parent_death = SIGKILL;
    int output = -1, errors = -1;  // the child's stdout and stderr; -1 means /dev/null
    int inherited = -1;            // one more descriptor for the child to inherit, or -1
    // If `user` is not 0, the child runs with this uid and gid, and with "/" as its working
    // directory.
    unsigned user = 0, group = 0;
  };
  struct End {
    int exit_code = 0, signal = 0;
    // Describes the exit for a message, as in "ended with exit code 1" or "was ended by signal 9".
    std::string text() const;
  };

  // Starts `command`, whose first word is looked up in PATH. Requires !running(). If there is no
  // such program, returns an error with the code kUnavailable.
  Outcome start(std::vector<std::string> command, const Options& options);
  // Reaps the child without blocking. The first call after the child has exited returns the exit
  // status. All other calls return nullopt.
  std::optional<End> take_end();
  // True from start() until take_end() has reported the child's exit.
  bool running() const { return running_; }
  // The PID of the last child started, or 0 before the first start.
  int pid() const { return pid_; }
  // Signals the child's process group. This reaches its descendants even after the child has
  // exited.
  void signal(int number) const;

 private:
  int pid_ = 0;
  bool running_ = false;
};

// Reaps orphaned processes if this process is PID 1, as in a container. `own` is the PID of our own
// child. That child is not reaped here, so that Child::take_end() still gets its exit status.
void reap_orphans(int own);

// Blocks SIGTERM, SIGINT and SIGHUP while this object exists, so that take() can receive them. All
// other threads must block these signals too.
class HeldSignals {
 public:
  HeldSignals();
  ~HeldSignals();
  HeldSignals(const HeldSignals&) = delete;
  HeldSignals& operator=(const HeldSignals&) = delete;

  // Waits for a signal for up to `wait_ms`, which must be below 1000. Returns the signal's number,
  // or 0 on timeout.
  int take(std::uint32_t wait_ms) const;

 private:
  sigset_t held_{}, before_{};
};

}  // namespace azimuth
