// Whether a silent redis-server is busy or stands still, by what the machine says of its process: a
// busy one runs, a stopped one and one whose disk hangs do not.
//
// Invariants: a process is looked at only when it is shown to be the one that answers: the same
// number, the same name, and the CPU time that it tells of itself. (In a container the number may
// be another process's here.) It stands still when it is stopped, or waits for a disk, and nothing
// has moved over several looks in a row: neither one that would run if it were let, nor one that
// sleeps by its own will. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace azimuth {

// What Redis says of itself.
struct ProcessClaim {
  std::uint64_t id = 0;
  std::string name;
  std::uint64_t cpu_ms = 0;  // of all its threads
};
// Of INFO's text; none where that lacks any of it.
std::optional<ProcessClaim> read_process_claim(std::string_view info);

// What the machine says.
struct ProcessSight {
  std::string name;
  char state = '?';  // as in /proc/PID/stat
  std::uint64_t cpu_ms = 0;
  std::uint64_t ran_ns = 0;  // its main thread

  friend bool operator==(const ProcessSight&, const ProcessSight&) = default;
};
bool is_same_process(const ProcessClaim& claim, const ProcessSight& sight);

class ProcessPulse {
 public:
  // It has answered.
  void reset() { looks_ = 0; }
  // True: it stands still.
  bool on_look(const ProcessSight& sight);

 private:
  ProcessSight last_;
  unsigned looks_ = 0;  // that found the same
};

}  // namespace azimuth
