// A child process that is tied to the life of this one, and the other duties of a parent.
//
// Invariants: a child has a session of its own, so a terminal's Ctrl-C reaches only the parent,
// which ends it in order. It inherits no descriptor but those named. Main thread only: the kernel
// sends the parent-death signal when the thread that forked ends.
#pragma once

#include <csignal>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "conf/result.h"

namespace azimuth {

// This very program, even if its file was replaced meanwhile.
inline constexpr const char* kOwnProgram = "/proc/self/exe";

class Child {
 public:
  struct Options {
    int at_parent_death = SIGKILL;
    int output = -1, errors = -1;  // its standard output and error; -1: /dev/null
    int inherited = -1;            // a further descriptor that it keeps open
    unsigned user = 0, group = 0;  // that it runs as, in the root folder; 0: as this process
  };
  struct End {
    int exit_code = 0, signal = 0;
    // "ended with exit code 1" or "was ended by signal 9".
    std::string text() const;
  };

  // Looks the program up in PATH. Requires !running(). The error's code is kUnavailable if there is
  // no such program.
  Outcome start(std::vector<std::string> command, const Options& options);
  // Reaps it, and says how it has ended, once. Never waits.
  std::optional<End> take_end();
  // Until take_end() has reported its end.
  bool running() const { return running_; }
  // Of the last start; 0 before the first.
  int pid() const { return pid_; }
  // Signals its process group, which outlives it as long as one of its own children does.
  void signal(int number) const;

 private:
  int pid_ = 0;
  bool running_ = false;
};

// As process 1, reaps the children that it has inherited. Leaves `own` to its Child.
void reap_orphans(int own);

// While it exists, SIGTERM, SIGINT and SIGHUP wait for take(). No other thread may accept them.
class HeldSignals {
 public:
  HeldSignals();
  ~HeldSignals();
  HeldSignals(const HeldSignals&) = delete;
  HeldSignals& operator=(const HeldSignals&) = delete;

  // Waits up to `wait_ms`, which is below 1000. Returns the signal, or 0.
  int take(std::uint32_t wait_ms) const;

 private:
  sigset_t held_{}, before_{};
};

}  // namespace azimuth
