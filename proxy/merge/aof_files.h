// Opens the append-only file (AOF) of the local Redis for reading, or says why it cannot. Both the
// merge and `azimuth doctor` rely on this verdict. Blocks on the disk and on Redis.
#pragma once

#include <cstdint>
#include <filesystem>
#include <fstream>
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

struct AppendedFiles {
  AofAccess access;
  // The commands since the last finished rewrite. The single file of Redis 6 begins with its RDB
  // preamble. Holds no file unless `access` is readable, which must not be taken for "no writes".
  JoinedFiles files = {};
};

// Throws Failure if Redis does not answer.
AppendedFiles open_appended(Redis& redis);

}  // namespace azimuth::merge
