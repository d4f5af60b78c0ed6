#include "proxy/control/redis/redis_data.h"

#include <fcntl.h>
#include <glob.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <fstream>
#include <optional>
#include <utility>

#include "conf/quoted.h"
#include "proxy/control/reload/reload.h"
#include "session/info_fields.h"

namespace azimuth {
namespace {

namespace fs = std::filesystem;

struct AofFiles {
  std::filesystem::path path;  // a file in Redis 6, and a directory from Redis 7 on
  std::filesystem::file_time_type appended;
  std::uintmax_t bytes = 0;
};

// Returns the AOF's path, modification time and size, or nullopt if there is no complete AOF. An
// AOF is incomplete until its first rewrite finishes. In that state Redis 7 has no manifest yet,
// and Redis 6 has an empty file.
std::optional<AofFiles> find_aof(const RedisConf& conf) {
  const DataPaths data = data_paths(conf);
  std::error_code error;
  const std::string name = data.single_aof.filename();
  const fs::path parts = data.manifest.parent_path();
  AofFiles aof{parts, fs::last_write_time(data.manifest, error)};
  if (error) {
    const std::uintmax_t bytes = fs::file_size(data.single_aof, error);
    if (bytes == 0 || error) return std::nullopt;
    return AofFiles{data.single_aof, fs::last_write_time(data.single_aof, error), bytes};
  }
  // Count only the files that start with the AOF's name. This skips the "temp-" files left by an
  // unfinished first rewrite, which Redis does not load.
  for (const fs::directory_entry& part : fs::directory_iterator(parts, error)) {
    if (part.path().filename().string().starts_with(name)) {
      aof.appended = std::max(aof.appended, part.last_write_time(error));
      aof.bytes += part.file_size(error);
    }
  }
  return aof;
}

Result<std::string> read_matching_files(const std::string& pattern) {
  glob_t found{};
  const bool wild = pattern.find_first_of("*?[") != pattern.npos;
  ::glob(pattern.c_str(), wild ? 0 : GLOB_NOCHECK | GLOB_NOESCAPE, nullptr, &found);
  const std::vector<std::string> paths(found.gl_pathv, found.gl_pathv + found.gl_pathc);
  ::globfree(&found);
  std::string all;
  for (const std::string& path : paths) {
    const Result<std::string> text = read_settings_file(path);
    if (!text.ok()) return text.error();
    if (text->size() > kSettingsBytesMax) return system_fault(printable(path) + " is too large");
    all += *text + "\n";
  }
  return all;
}

}  // namespace

Result<RedisCommand> load_redis_command(const std::vector<std::string>& words) {
  return read_redis_command(words, read_matching_files);
}

AofUse aof_use(std::string_view info) {
  const auto is_zero = [info](std::string_view key) { return info_value(info, key) == "0"; };
  if (!is_zero("loading")) return AofUse::kUnknown;
  if (is_zero("aof_enabled")) return AofUse::kOff;
  const bool whole = is_zero("aof_rewrite_in_progress") && is_zero("aof_rewrite_scheduled") &&
                     info_value(info, "aof_last_bgrewrite_status") == "ok";
  return whole ? AofUse::kOn : AofUse::kUnknown;
}

StartFacts start_facts(const RedisConf& conf) {
  const auto since_1970_ns = [](fs::file_time_type time) -> std::int64_t {
    return std::chrono::nanoseconds(std::chrono::file_clock::to_sys(time).time_since_epoch())
        .count();
  };
  StartFacts facts{.wants_aof = has_aof(conf), .has_save_points = has_save_points(conf)};
  std::error_code error;
  const fs::file_time_type saved = fs::last_write_time(data_paths(conf).snapshot, error);
  if (!error) facts.snapshot_written_ns = since_1970_ns(saved);
  if (const auto aof = find_aof(conf)) facts.aof_written_ns = since_1970_ns(aof->appended);
  return facts;
}

Result<StartChoice> prepare_start(const RedisConf& conf, AofUse last, bool is_last_save) {
  StartFacts facts = start_facts(conf);
  facts.last_aof = last;
  facts.is_last_save = is_last_save;
  const StartChoice choice = choose_start_file(facts);
  const std::string path = find_aof(conf).value_or(AofFiles{}).path;
  if (choice.file == StartFile::kRefused) {
    return system_fault("appendonly is now off, but the latest writes are only in " +
                        printable(path) + ". Start once more with appendonly yes, and run CONFIG " +
                        "SET appendonly no, then SAVE. To drop those writes instead, delete it");
  }
  if (choice.old_aof == OldAof::kStays || path.empty()) return choice;
  std::error_code error;
  fs::remove_all(path + ".outdated", error);
  fs::rename(path, path + ".outdated", error);
  if (!error) return choice;
  return system_fault("cannot rename " + printable(path) + ": " + error.message());
}

Outcome check_can_save(const RedisConf& conf) {
  const std::string folder = data_directory(conf);
  const bool saves = keeps_data(has_aof(conf), has_save_points(conf));
  if (!saves || ::access(folder.c_str(), W_OK | X_OK) == 0) return Done{};
  const std::string why = std::strerror(errno);
  return system_fault("Redis cannot save to " + printable(folder) + " as the user " +
                      std::to_string(::getuid()) + ": " + why + ". Give it a folder that this " +
                      "user may write to, or keep nothing: --save \"\" --appendonly no");
}

LastSave last_save(std::string_view replies) {
  const auto has = [replies](std::string_view part) { return replies.find(part) != replies.npos; };
  const auto is = [replies](std::string_view key, std::string_view value) {
    return info_value(replies, key) == value;
  };
  // A snapshot at exit is useful only for a replica with a valid replication offset. After an
  // interrupted full resync a replica has none, which it reports as slave_repl_offset:1.
  const bool placed = is("role", "slave") && is("loading", "0") &&
                      is("master_sync_in_progress", "0") && !is("slave_repl_offset", "1");
  if (!placed || !has("\nsave\r\n$") || has("nosave")) return LastSave::kNone;
  if (!has("\nsave\r\n$0\r\n")) return LastSave::kByItself;
  // Do not plan a SHUTDOWN SAVE while a BGSAVE is running. Azimuth concludes that the final save
  // succeeded if the snapshot file changes during the shutdown. If Redis refused SHUTDOWN SAVE, the
  // older snapshot from the BGSAVE would therefore be mistaken for the final one.
  const bool asks = is("aof_enabled", "1") && is("rdb_bgsave_in_progress", "0");
  return asks ? LastSave::kOnRequest : LastSave::kNone;
}

DataSignatures data_signatures(const RedisConf& conf) {
  const auto signature = [](std::uintmax_t bytes, fs::file_time_type written) {
    return std::to_string(bytes) + " " + std::to_string(written.time_since_epoch().count()) + "\n";
  };
  DataSignatures signatures;
  std::error_code error;
  const fs::path snapshot = data_paths(conf).snapshot;
  const std::uintmax_t bytes = fs::file_size(snapshot, error);
  if (!error) signatures.snapshot = signature(bytes, fs::last_write_time(snapshot, error));
  if (const auto aof = find_aof(conf)) signatures.aof = signature(aof->bytes, aof->appended);
  return signatures;
}

std::uint64_t aof_files_bytes(const RedisConf& conf) {
  return find_aof(conf).value_or(AofFiles{}).bytes;
}

std::filesystem::path unfinished_snapshot(const RedisConf& conf, int pid) {
  return data_directory(conf) / ("temp-" + std::to_string(pid) + ".rdb");
}

std::uint64_t unfinished_bytes(const RedisConf& conf) {
  const fs::path directory = data_directory(conf);
  std::uint64_t total = 0;
  std::error_code error, gone;
  for (fs::directory_iterator file(directory, error), end; file != end; file.increment(error)) {
    if (!file->path().filename().string().starts_with("temp-")) continue;
    if (const std::uintmax_t size = file->file_size(gone); !gone) total += size;
  }
  return total;
}

std::filesystem::path data_directory(const RedisConf& conf) {
  std::filesystem::path directory;
  for (const Directive& line : conf) {
    if (line[0] == "dir" && line.size() > 1) directory /= line[1];
  }
  return directory;
}

DataPaths data_paths(const RedisConf& conf) {
  const fs::path directory = data_directory(conf);
  const std::string name = value_in(conf, "appendfilename", "appendonly.aof");
  return {directory / value_in(conf, "dbfilename", "dump.rdb"), directory / name,
          directory / value_in(conf, "appenddirname", "appendonlydir") / (name + ".manifest")};
}

int lock_redis_files(const std::string& directory) {
  const int fd = ::open((directory + kRedisLockName).c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (fd >= 0 && ::flock(fd, LOCK_EX | LOCK_NB) == 0) return fd;
  const int error = errno;
  if (fd >= 0) ::close(fd);
  return -error;
}

int last_redis_pid(const std::string& directory) {
  int pid = 0;
  std::ifstream(directory + kRedisLockName) >> pid;
  return pid;
}

int redis_lock_holder(const std::string& directory) {
  const std::string lock = directory + kRedisLockName;
  const int pid = last_redis_pid(directory);
  const fs::path process = "/proc/" + std::to_string(pid);
  std::error_code error, ignored;
  for (fs::directory_iterator fd(process / "fd", error), end; fd != end; fd.increment(error)) {
    if (!fs::equivalent(fd->path(), lock, ignored)) continue;
    std::ifstream info(process / "fdinfo" / fd->path().filename());
    for (std::string word; info >> word;) {
      if (word == "FLOCK") return pid;
    }
  }
  return 0;
}

}  // namespace azimuth
