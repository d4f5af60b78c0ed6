#include "proxy/control/redis_data.h"

#include <algorithm>
#include <filesystem>

#include "conf/quoted.h"

namespace azimuth {

Result<bool> must_load_snapshot(const RedisConf& conf, bool was_off) {
  namespace fs = std::filesystem;
  fs::path directory;
  for (const Directive& line : conf) {
    if (line[0] == "dir" && line.size() > 1) directory /= line[1];
  }
  std::error_code error;
  const fs::file_time_type saved =
      fs::last_write_time(directory / value_in(conf, "dbfilename", "dump.rdb"), error);
  if (error || !has_aof(conf)) return false;

  // Until its first AOF is whole, Redis 7 has no manifest, and Redis 6 has an empty file.
  const std::string name = value_in(conf, "appendfilename", "appendonly.aof");
  fs::path aof = directory / value_in(conf, "appenddirname", "appendonlydir");
  if (!fs::exists(aof / (name + ".manifest"), error)) {
    aof = directory / name;
    if (fs::file_size(aof, error) == 0 || error) return true;
  }
  fs::file_time_type appended = fs::last_write_time(aof, error);
  for (const fs::directory_entry& part : fs::directory_iterator(aof, error)) {
    appended = std::max(appended, part.last_write_time(error));
  }
  if (!was_off || appended > saved) return false;
  const std::string outdated = aof.string() + ".outdated";
  fs::remove_all(outdated, error);
  fs::rename(aof, outdated, error);
  if (!error) return true;
  return system_fault("cannot rename " + printable(aof.string()) + ": " + error.message());
}

}  // namespace azimuth
