#include "proxy/base/process_sight.h"

#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <fstream>
#include <string>

namespace azimuth {

// /proc/PID/stat reads "4711 (redis-server) S 1 ...". The name may contain spaces and brackets.
// Fields 14 and 15 are utime and stime. /proc/PID/schedstat has the main thread's run time in ns.
std::optional<ProcessSight> read_process(std::uint64_t id) {
  const std::string directory = "/proc/" + std::to_string(id);
  std::ifstream stat_file(directory + "/stat"), run_file(directory + "/schedstat");
  std::string stat;
  ProcessSight sight;
  if (!std::getline(stat_file, stat) || !(run_file >> sight.ran_ns)) return std::nullopt;
  const std::size_t open = stat.find('('), close = stat.rfind(") ");
  if (open == std::string::npos || close == std::string::npos) return std::nullopt;
  sight.name = stat.substr(open + 1, close - open - 1);
  const std::string rest = stat.substr(close + 2);
  unsigned long long user = 0, system = 0;
  if (std::sscanf(rest.c_str(), "%c %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %llu %llu",
                  &sight.state, &user, &system) != 3) {
    return std::nullopt;
  }
  const long ticks = ::sysconf(_SC_CLK_TCK);
  if (ticks <= 0) return std::nullopt;
  sight.cpu_ms = (user + system) * 1000 / static_cast<unsigned long long>(ticks);
  return sight;
}

bool is_process_gone(std::uint64_t id) {
  const std::ifstream file("/proc/" + std::to_string(id) + "/stat");
  return !file && errno == ENOENT;
}

}  // namespace azimuth
