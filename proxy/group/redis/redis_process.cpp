#include "proxy/group/redis/redis_process.h"

#include <unistd.h>

#include <fstream>
#include <string>

namespace azimuth {
namespace {

// proc(5): "4711 (redis-server) S 1 ...", where a name may hold anything, blanks and brackets too;
// utime and stime are the 14th and the 15th. schedstat: how long the main thread has run, in ns.
std::optional<ProcessSight> look_at(std::uint64_t id) {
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

}  // namespace

void RedisProcess::on_info(std::string_view info) {
  const std::optional<ProcessClaim> claim = read_process_claim(info);
  if (!claim) return;
  const std::optional<ProcessSight> sight = look_at(claim->id);
  id_ = sight && is_same_process(*claim, *sight) ? claim->id : 0;
}

bool RedisProcess::stands_still() {
  if (id_ == 0) return false;
  const std::optional<ProcessSight> sight = look_at(id_);
  return sight && pulse_.on_look(*sight);
}

}  // namespace azimuth
