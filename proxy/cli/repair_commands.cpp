// Implements the commands that work on the files of a stopped Redis. `azimuth trim-aof` cuts off
// the damaged end of an append-only file (AOF) after a power cut. `azimuth prepare-aof` also
// replaces an AOF that is older than the snapshot.
#include <cstdio>
#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "conf/letters.h"
#include "conf/quoted.h"
#include "proxy/cli/families.h"
#include "proxy/control/redis/data_repair.h"

namespace azimuth::cli {
namespace {

void print_trimmed(const std::vector<TrimmedFile>& trimmed) {
  for (const auto& [path, kept, cut] : trimmed) {
    std::printf("cut %s bytes off %s, and kept %s\n", std::to_string(cut).c_str(),
                printable(path).c_str(), std::to_string(kept).c_str());
  }
}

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
  print_trimmed(trimmed);
  if (!done.ok()) return fail(done.error().message);
  if (trimmed.empty()) {
    std::puts(
        "nothing to cut off; if Redis refuses a file, copy it, and run redis-check-aof --fix FILE");
  }
  return 0;
}

struct PrepareOptions {
  std::string folder, data_dir, marker;
  std::string snapshot = "dump.rdb", aof = "appendonly.aof", parts = "appendonlydir";
  std::string load_truncated = "yes";
};

// The command may delete what a name stands for, so the name must not lead out of Redis's folder.
std::string why_no_file_name(const std::string& name) {
  const bool is_plain = name != "." && name != ".." && name.find('/') == name.npos;
  return is_plain ? "" : "must be a name inside DIR, not a path";
}

std::string why_not_yes_or_no(const std::string& word) {
  return equal_ignoring_case(word, "yes") || equal_ignoring_case(word, "no") ? ""
                                                                             : "must be yes or no";
}

int run_prepare_aof(const Command& command, const PrepareOptions& given) {
  if (given.snapshot == given.aof || given.snapshot == given.parts)
    return mistake(command, "--dbfilename must differ from the names of the AOF");
  std::error_code ignored;
  const std::filesystem::path folder = std::filesystem::absolute(given.folder, ignored);
  const RedisConf conf = {{"dir", folder},
                          {"dbfilename", given.snapshot},
                          {"appendfilename", given.aof},
                          {"appenddirname", given.parts}};
  PodFiles pod{given.marker, given.data_dir};
  if (pod.marker.empty()) pod.marker = folder / "aof-in-use";
  std::vector<std::string> report;
  const Result<StartFile> file = prepare_aof(conf, pod, report);
  for (const std::string& line : report) std::puts(line.c_str());
  if (!file.ok()) {
    std::fprintf(stderr, "azimuth prepare-aof: %s\n", file.error().message.c_str());
    return 1;
  }
  if (*file != StartFile::kAof) return 0;
  // An AOF that cannot be trimmed is still the right file, and Redis says whether it can load it.
  std::vector<TrimmedFile> trimmed;
  const bool drops_writes = !equal_ignoring_case(given.load_truncated, "no");
  const Outcome done = trim_aof(data_paths(conf), drops_writes, trimmed);
  print_trimmed(trimmed);
  if (!done.ok())
    std::fprintf(stderr, "azimuth prepare-aof: warning: %s\n", done.error().message.c_str());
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

void add_prepare_command(Commands& commands) {
  Command& prepare = commands.add("prepare-aof", "Make Redis's snapshot its AOF, if it is newer");
  prepare.examples = {"prepare-aof /var/lib/redis  # before Redis starts with an AOF"};
  prepare.notes =
      "With `appendonly yes`, Redis ignores its snapshot. So the Helm chart runs this command\n"
      "before each such start. An AOF that stays is trimmed, as by `azimuth trim-aof`. An AOF "
      "that\n"
      "is replaced is deleted, or without the marker moved to DIR/outdated-aof if there is room.\n"
      "If the command fails, do not start Redis.";
  auto& given = prepare.keep<PrepareOptions>();
  prepare.text("", "DIR", "Redis's data folder", given.folder).required().not_empty();
  for (const auto& [option, name] : {std::pair{"--dbfilename", &given.snapshot},
                                     {"--appenddirname", &given.parts},
                                     {"--appendfilename", &given.aof}}) {
    prepare.text(option, "NAME", "As in redis.conf", *name).not_empty().check(why_no_file_name);
  }
  prepare
      .text("--aof-load-truncated", "WORD", "As in redis.conf; with no, only zeros are cut",
            given.load_truncated)
      .check(why_not_yes_or_no);
  prepare.text("--data-dir", "DIR", "The node.data_dir of this Redis's member", given.data_dir)
      .not_empty();
  prepare
      .text("--marker", "FILE", "Says that the last start had an AOF; default: DIR/aof-in-use",
            given.marker)
      .not_empty();
  prepare.action = [&] { return run_prepare_aof(prepare, given); };
}

}  // namespace azimuth::cli
