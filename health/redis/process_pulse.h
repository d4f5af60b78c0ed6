// Tells whether a silent redis-server is busy or frozen, from the kernel's data on its process. A
// busy process uses CPU time. A process that is stopped, or whose disk hangs, does not.
//
// Invariants: a process is examined only if its PID, name and CPU time match those in INFO, because
// a PID from a container may belong to another process here. A process counts as frozen if several
// samples in a row show it stopped or waiting for a disk, without progress. A runnable or sleeping
// process never counts as frozen. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "conf/instant.h"

namespace azimuth {

// How long a primary may be busy before it is replaced, unless cluster.redis_silence_ms is written.
// The first wait is Sentinel's default, 30 s. A client that sends its slow command again would
// stall each successor in turn, so the wait doubles with each of `stalls`, up to four minutes.
// `stalls` is the number of primaries that were lately replaced for being busy.
Duration busy_primary_wait(unsigned stalls);

// The process as Redis describes it in INFO.
struct ProcessClaim {
  std::uint64_t id = 0;
  std::string name;
  std::uint64_t cpu_ms = 0;  // the CPU time of all threads
};
// Parses INFO's text. Returns nothing if a required field is missing.
std::optional<ProcessClaim> read_process_claim(std::string_view info);

// The process as the kernel describes it.
struct ProcessSight {
  std::string name;
  char state = '?';  // as in /proc/PID/stat
  std::uint64_t cpu_ms = 0;
  std::uint64_t ran_ns = 0;  // the run time of the main thread

  friend bool operator==(const ProcessSight&, const ProcessSight&) = default;
};
bool is_same_process(const ProcessClaim& claim, const ProcessSight& sight);

class ProcessPulse {
 public:
  // Call when Redis has answered.
  void reset() { looks_ = 0; }
  // Takes a sample of the process. Returns true if the process is frozen.
  bool on_look(const ProcessSight& sight);

 private:
  ProcessSight last_;
  unsigned looks_ = 0;  // how many samples in a row showed the process halted, without progress
};

}  // namespace azimuth
