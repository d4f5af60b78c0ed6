// A file of users' data that is appended to: buffered, readable by its owner only, and durable on
// request. Errors are thrown as a Failure.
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
  // Returns when the contents and the name are on the disk.
  void sync();
  // Replaces `path` atomically and durably.
  void rename(const std::filesystem::path& path);
  // Throws if the file is larger than the remaining free space, so that the node can still save its
  // state.
  void check_room() const;
  std::uint64_t size() const { return size_; }

 private:
  std::filesystem::path path_;
  std::unique_ptr<std::FILE, int (*)(std::FILE*)> file_;
  std::uint64_t size_ = 0;
  bool name_synced_ = false;
};

}  // namespace azimuth::merge
