// Opens the append-only file (AOF) of the local Redis for reading, or says why it cannot. Both the
// merge and `azimuth doctor` rely on this verdict. Blocks on the disk and on Redis.
#pragma once

#include <sys/stat.h>

#include <array>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <map>
#include <string>
#include <vector>

#include "health/operations/aof_access.h"
#include "proxy/merge/redis.h"

namespace azimuth::merge {

// Reads several files as one, as far as they reached when they were opened. They stay open, because
// a rewrite may delete them at any time.
class JoinedFiles {
 public:
  // Returns false, and sets errno, if the file cannot be opened.
  bool append(const std::filesystem::path& path);

  std::uint64_t size() const;  // in bytes
  // These return fewer than `count` bytes only if the files hold no more. They throw Failure if a
  // read fails.
  std::string read(std::uint64_t offset, std::uint64_t count);
  std::string last(std::uint64_t count);

 private:
  struct File {
    std::filesystem::path path;
    std::ifstream stream;
    std::uint64_t size;
  };
  std::vector<File> files_;
};

inline constexpr std::array kAofSettingNames = {"dir", "appenddirname", "appendfilename",
                                                "aof-use-rdb-preamble"};
// The values of those settings that Redis has told, by name.
using AofSettings = std::map<std::string, std::string>;

// One attempt to open the files. It sends no command, so that a caller that may not block can ask
// Redis in its own way.
class AofLook {
 public:
  // Appends the files to `files`. `before` is an INFO reply from just before the call.
  AofLook(InfoFields before, AofSettings settings, JoinedFiles& files);

  // `after` is an INFO reply from after the look. Use the files only if the result is readable.
  // `cut_max` is as in AofSizes, and is lowered for the next look at the same Redis process.
  AofAccess verdict(const InfoFields& after, std::uint64_t& cut_max) const;
  std::uint64_t bytes() const { return sizes_.found; }

 private:
  bool add(JoinedFiles& files, const std::filesystem::path& path);
  bool measure(const std::filesystem::path& path, struct stat& facts);
  bool add_parts(JoinedFiles& files, const std::string& name);

  InfoFields before_;
  AofAccess access_;
  AofSizes sizes_;
};

struct AppendedFiles {
  AofAccess access;
  // The commands since the last finished rewrite. The single file of Redis 6 begins with its RDB
  // preamble. Holds no file unless `access` is readable, which must not be taken for "no writes".
  JoinedFiles files = {};
  // The size of all files with the base file, as Redis counts it in aof_current_size. That count is
  // higher by a write that Redis has cut off at its start.
  std::uint64_t bytes = 0;
};

// Throws Failure if Redis does not answer.
AppendedFiles open_appended(Redis& redis);

}  // namespace azimuth::merge
