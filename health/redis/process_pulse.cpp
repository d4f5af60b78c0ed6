#include "health/redis/process_pulse.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>

#include "health/base/numbers.h"
#include "session/info_fields.h"

namespace azimuth {

namespace {

// How much the CPU time in INFO may differ from the kernel's figure for the same process. The
// kernel counts in ticks of 10 ms, and Redis keeps running between the two readings.
constexpr std::uint64_t kCpuDifferenceMsMost = 100;
// The kernel truncates a process name to this length.
constexpr std::size_t kNameBytes = 15;
constexpr unsigned kLooksOfStandstill = 5;
// The process states for stopped (T), stopped by a debugger (t), and waiting for I/O (D).
constexpr std::string_view kHalted = "TtD";
constexpr Duration kFirstBusyWait = seconds(30);
constexpr unsigned kDoublingsMax = 3;

std::uint64_t milliseconds_of(std::string_view seconds) {
  return static_cast<std::uint64_t>(
      std::llround(std::strtod(std::string(seconds).c_str(), nullptr) * 1000));
}

}  // namespace

Duration busy_primary_wait(unsigned stalls) {
  return milliseconds(kFirstBusyWait.ms * (1 << std::min(stalls, kDoublingsMax)));
}

std::optional<ProcessClaim> read_process_claim(std::string_view info) {
  ProcessClaim claim;
  const std::string_view executable = info_value(info, "executable");
  const std::string_view system = info_value(info, "used_cpu_sys");
  const std::string_view user = info_value(info, "used_cpu_user");
  read_number(info_value(info, "process_id"), claim.id);
  claim.name = executable.substr(executable.rfind('/') + 1, kNameBytes);
  if (claim.id == 0 || claim.name.empty() || system.empty() || user.empty()) return std::nullopt;
  claim.cpu_ms = milliseconds_of(system) + milliseconds_of(user);
  return claim;
}

bool is_same_process(const ProcessClaim& claim, const ProcessSight& sight) {
  const std::uint64_t difference =
      claim.cpu_ms > sight.cpu_ms ? claim.cpu_ms - sight.cpu_ms : sight.cpu_ms - claim.cpu_ms;
  return claim.name == sight.name && difference <= kCpuDifferenceMsMost;
}

bool ProcessPulse::on_look(const ProcessSight& sight) {
  const bool halted = kHalted.find(sight.state) != std::string_view::npos;
  looks_ = !halted ? 0 : looks_ != 0 && sight == last_ ? looks_ + 1 : 1;
  last_ = sight;
  return looks_ >= kLooksOfStandstill;
}

}  // namespace azimuth
