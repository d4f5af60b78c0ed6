#include "proxy/control/redis/redis_data.h"

#include <algorithm>
#include <filesystem>
#include <optional>

#include "conf/quoted.h"
#include "session/replication_info.h"

namespace azimuth {
namespace {

struct AofFiles {
  std::filesystem::path path;  // a directory from Redis 7 on
  std::filesystem::file_time_type appended;
};

// Until its first AOF is whole, Redis 7 has no manifest, and Redis 6 has an empty file.
std::optional<AofFiles> find_aof(const RedisConf& conf, const std::filesystem::path& directory) {
  namespace fs = std::filesystem;
  std::error_code error;
  const std::string name = value_in(conf, "appendfilename", "appendonly.aof");
  const fs::path parts = directory / value_in(conf, "appenddirname", "appendonlydir");
  AofFiles aof{parts, fs::last_write_time(parts / (name + ".manifest"), error)};
  if (error) {
    if (fs::file_size(directory / name, error) == 0 || error) return std::nullopt;
    return AofFiles{directory / name, fs::last_write_time(directory / name, error)};
  }
  // An unfinished first rewrite leaves "temp-" files, which Redis does not load.
  for (const fs::directory_entry& part : fs::directory_iterator(parts, error)) {
    if (part.path().filename().string().starts_with(name)) {
      aof.appended = std::max(aof.appended, part.last_write_time(error));
    }
  }
  return aof;
}

}  // namespace

AofUse aof_use(std::string_view info) {
  const auto is_zero = [info](std::string_view key) { return info_value(info, key) == "0"; };
  if (!is_zero("loading")) return AofUse::kUnknown;
  if (is_zero("aof_enabled")) return AofUse::kOff;
  const bool whole = is_zero("aof_rewrite_in_progress") && is_zero("aof_rewrite_scheduled") &&
                     info_value(info, "aof_last_bgrewrite_status") == "ok";
  return whole ? AofUse::kOn : AofUse::kUnknown;
}

Result<bool> must_load_snapshot(const RedisConf& conf, AofUse last) {
  namespace fs = std::filesystem;
  fs::path directory;
  for (const Directive& line : conf) {
    if (line[0] == "dir" && line.size() > 1) directory /= line[1];
  }
  std::error_code error;
  const fs::file_time_type saved =
      fs::last_write_time(directory / value_in(conf, "dbfilename", "dump.rdb"), error);
  const bool has_snapshot = !error;
  const std::optional<AofFiles> aof = find_aof(conf, directory);
  if (!aof) return has_snapshot && has_aof(conf);

  const std::string path = aof->path.string();
  const bool aof_is_newer = !has_snapshot || aof->appended > saved;
  if (!has_aof(conf)) {
    const bool is_cache = value_in(conf, "save", "unset").empty();
    if (last != AofUse::kOn || !aof_is_newer || is_cache) return false;
    return system_fault("appendonly is now off, but the latest writes are only in " +
                        printable(path) + ". Start once more with appendonly yes, and run CONFIG " +
                        "SET appendonly no, then SAVE. To drop those writes instead, delete it");
  }
  if (last != AofUse::kOff || aof_is_newer) return false;
  fs::remove_all(path + ".outdated", error);
  fs::rename(path, path + ".outdated", error);
  if (!error) return true;
  return system_fault("cannot rename " + printable(path) + ": " + error.message());
}

}  // namespace azimuth
