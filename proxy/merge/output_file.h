// An append-only output file for users' data. The file is buffered, readable only by its owner, and
// synced to disk on request. Errors are thrown as a Failure.
#pragma once

#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <memory>
#include <string_view>

namespace azimuth::merge {

class OutputFile {
 public:
  // Creates the file if there is none.
  explicit OutputFile(std::filesystem::path path);

  void append(std::string_view bytes);
  // Blocks until the file's contents and its directory entry are on disk.
  void sync();
  // Syncs the file and renames it to `path`, atomically and durably replacing any file there.
  void rename(const std::filesystem::path& path);
  // Throws if the file has grown larger than the disk's remaining free space. This keeps the file
  // from filling the disk, on which the node must still save its own state.
  void check_room() const;
  std::uint64_t size() const { return size_; }

 private:
  std::filesystem::path path_;
  std::unique_ptr<std::FILE, int (*)(std::FILE*)> file_;
  std::uint64_t size_ = 0;
  bool name_synced_ = false;
};

}  // namespace azimuth::merge
