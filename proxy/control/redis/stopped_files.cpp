#include "proxy/control/redis/stopped_files.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <format>
#include <fstream>
#include <iomanip>
#include <sstream>
#include <string>

#include "conf/fnv.h"
#include "health/merge/split.h"
#include "proxy/base/log.h"
#include "proxy/control/redis/redis_data.h"
#include "proxy/merge/save.h"
#include "proxy/net/files.h"

namespace azimuth {
namespace {

constexpr SavedFile kLastFilesFile{"last.files"};
// An RDB file ends with a checksum of all its content, and an edit of an AOF usually moves its end.
constexpr off_t kHashedEndBytes = off_t{1} << 20;

// Returns 0 for a file that is missing, empty or unreadable.
std::uint64_t hash_of_end(const std::filesystem::path& path) {
  const OwnedFd file(::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  struct stat found{};
  std::string end;
  if (::fstat(file.fd, &found) != 0 || found.st_size == 0 ||
      ::lseek(file.fd, std::max<off_t>(found.st_size - kHashedEndBytes, 0), SEEK_SET) < 0 ||
      !read_up_to(file.fd, kHashedEndBytes, end))
    return 0;
  return fnv1a(end + std::to_string(found.st_size));
}

struct FileHashes {
  // Identifies the last start of Redis, which an earlier release may have made without a record.
  std::int64_t started = 0;
  std::uint64_t snapshot = 0, aof = 0;
};

FileHashes hashes_of(const StateFile& folder, const RedisConf& conf) {
  const DataPaths data = data_paths(conf);
  std::error_code error;
  const auto started = std::filesystem::last_write_time(folder.path_of({"redis.pid"}), error);
  FileHashes hashes{started.time_since_epoch().count(), hash_of_end(data.snapshot),
                    hash_of_end(data.single_aof)};
  // Only the files that the manifest names count, so that an editor's backup is no change.
  std::ifstream manifest(data.manifest);
  for (std::string word; manifest >> word;) {
    if (word == "file" && manifest >> std::quoted(word))
      hashes.aof += hash_of_end(data.manifest.parent_path() / word);
  }
  return hashes;
}

void link_snapshot(const std::filesystem::path& snapshot, const std::filesystem::path& data_dir,
                   std::uint64_t hash) {
  const std::filesystem::path kept =
      data_dir / std::format("merge-{}{:08x}.rdb", merge::kChangedPrefix, hash >> 32U);
  if (::linkat(AT_FDCWD, snapshot.c_str(), AT_FDCWD, kept.c_str(), AT_SYMLINK_FOLLOW) == 0 ||
      errno == EEXIST) {
    return merge::drop_snapshots_before(kept);
  }
  const std::string why = std::strerror(errno);
  log_warning("snapshot_not_kept",
              {{"file", snapshot.string()},
               {"reason", why},
               {"advice", "Redis loads its AOF instead, and will overwrite this file: copy it"}});
}

}  // namespace

void note_stopped_files(const StateFile& folder, const RedisConf& conf) {
  const auto [started, snapshot, aof] = hashes_of(folder, conf);
  // Without this file, the loaded data still shows most changes.
  (void)folder.replace(kLastFilesFile, std::format("{} {} {}\n", started, snapshot, aof));
}

bool check_stopped_files(const StateFile& folder, const RedisConf& conf, bool loads_aof) {
  FileHashes then;
  std::istringstream text(folder.read(kLastFilesFile));
  if (!(text >> then.started >> then.snapshot >> then.aof)) return false;
  const FileHashes now = hashes_of(folder, conf);
  if (now.started != then.started) return false;
  const bool has_other_snapshot = now.snapshot != 0 && now.snapshot != then.snapshot;
  if (!loads_aof) return has_other_snapshot;
  if (has_other_snapshot) {
    const std::filesystem::path own = folder.path_of(kLastFilesFile);
    link_snapshot(data_paths(conf).snapshot, own.parent_path().parent_path(), now.snapshot);
  }
  return now.aof != 0 && now.aof != then.aof;
}

}  // namespace azimuth
