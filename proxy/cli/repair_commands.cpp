// Implements `azimuth trim-aof`, which cuts off the damaged end of an append-only file after a
// power cut.
#include <cstdio>
#include <filesystem>
#include <string>
#include <vector>

#include "conf/quoted.h"
#include "proxy/cli/families.h"
#include "proxy/control/redis/data_repair.h"

namespace azimuth::cli {
namespace {

// The command takes Redis's data folder rather than a file, because only the AOF manifest tells
// which file is safe to truncate.
int run_trim_aof(const std::string& folder, const std::string& parts, const std::string& name) {
  const auto fail = [](const std::string& why) {
    std::fprintf(stderr, "azimuth trim-aof: %s\n", why.c_str());
    return 1;
  };
  RedisConf conf = {{"dir", folder}};
  if (!parts.empty()) conf.push_back({"appenddirname", parts});
  if (!name.empty()) conf.push_back({"appendfilename", name});
  const DataPaths data = data_paths(conf);
  std::error_code error;
  const auto is_missing = [&](auto& path) {
    return !std::filesystem::exists(path, error) && !error;
  };
  if (is_missing(data.manifest) && is_missing(data.single_aof))
    return fail("there is no append-only file in " + printable(folder));
  std::vector<TrimmedFile> trimmed;
  const Outcome done = trim_aof(data, true, trimmed);
  for (const auto& [path, kept, cut] : trimmed) {
    std::printf("cut %s bytes off %s, and kept %s\n", std::to_string(cut).c_str(),
                printable(path).c_str(), std::to_string(kept).c_str());
  }
  if (!done.ok()) return fail(done.error().message);
  if (trimmed.empty()) {
    std::puts(
        "nothing to cut off; if Redis refuses a file, copy it, and run redis-check-aof --fix FILE");
  }
  return 0;
}

}  // namespace

void add_trim_command(Commands& commands) {
  Command& trim = commands.add("trim-aof", "Repair the end of an AOF after a power cut");
  trim.examples = {"trim-aof /var/lib/redis  # while that Redis is down"};
  auto& folder = trim.keep<std::string>();
  auto& parts = trim.keep<std::string>();
  auto& name = trim.keep<std::string>();
  trim.text("", "DIR", "Redis's data folder", folder).required();
  trim.text("--appenddirname", "NAME", "As in redis.conf", parts).not_empty();
  trim.text("--appendfilename", "NAME", "As in redis.conf", name).not_empty();
  trim.action = [&] { return run_trim_aof(folder, parts, name); };
}

}  // namespace azimuth::cli
