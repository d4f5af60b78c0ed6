// A draft is a file that gets its name only once it is complete, so that a failure or a kill leaves
// nothing behind. Only its owner can read it. Errors are thrown as a merge::Failure.
//
// On a file system without O_TMPFILE, such as NFS, the draft gets a hidden name instead. That file
// stays behind if the process is killed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>

#include "proxy/net/files.h"

namespace azimuth::backup {

class DraftFile {
 public:
  // Creates the draft in the folder of `path`. `path` is the name that publish() will give the
  // file, and must be absolute.
  explicit DraftFile(std::filesystem::path path);
  ~DraftFile();

  void append(std::string_view bytes);
  // Returns between 1 and `most` bytes from `offset`, or throws. Any thread may call this.
  std::string read(std::uint64_t offset, std::size_t most) const;
  // Replaces the file at `path`, atomically and durably.
  void publish();

 private:
  int create();
  void check(bool succeeded) const;

  const std::filesystem::path path_;
  const std::filesystem::path hidden_;
  bool has_hidden_name_ = false;
  const OwnedFd file_;
};

}  // namespace azimuth::backup
