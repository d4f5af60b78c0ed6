// A node's data_dir: the state that must survive a restart (health/leadership/group_state.h), and
// the other files of saved_files.h.
//
// Invariants: save() succeeds only after fsync of both the file and the directory. The file always
// holds one whole state, the old or the new. A node whose file is damaged or is another node's does
// not start, because it might vote twice. A lock keeps other processes out of the data_dir. Saving
// blocks, because no message may be sent before the state is on disk. Elections are rare, so this
// is acceptable. Owned by one thread.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "conf/result.h"
#include "health/leadership/group_state.h"
#include "proxy/group/data_dir/saved_files.h"
#include "proxy/net/owned_fd.h"

namespace azimuth {

class StateFile {
 public:
  // Creates the directory if it is missing, and locks it. Errors say what to do.
  static Result<std::unique_ptr<StateFile>> open(const std::string& data_dir);

  // Returns the saved state, or nothing if the file does not exist.
  Result<std::optional<GroupState>> load(const std::string& cluster, const std::string& node) const;
  // Writes group.state and group.members if they have changed. On a full disk, uses their spare
  // files. If group.members cannot be written, the old file is removed unless it is still correct.
  Outcome save(const GroupState& state);
  // Tests whether save() would succeed now, by writing the saved state again. Blocks.
  bool can_save() const;

  // For the other files of the directory; any thread may call these. An unreadable file reads as
  // empty. replace() is as atomic and durable as save().
  std::string read(const SavedFile& file) const { return load_bytes(file).value_or(""); }
  Outcome replace(const SavedFile& file, std::string_view text) const;
  // As read(), but only a missing file is empty; any other fault is an error.
  Result<std::string> load_bytes(const SavedFile& file) const;
  // Appends to an existing file. After an error, a part of `text` may have been written.
  Outcome append(const SavedFile& file, std::string_view text, bool durable) const;
  // Also removes the file's spare. A missing file is no error.
  Outcome remove(const SavedFile& file) const;
  // Renames the file to NAME.damaged. Returns false if there is no such file.
  bool set_aside(const SavedFile& file) const;
  // The start-up error for a damaged file. Requires SavedFile::if_damaged.
  Error damaged(const SavedFile& file, const std::string& how) const;

  std::string path() const { return path_of(saved::kState); }
  std::string path_of(const SavedFile& file) const { return data_dir_ + "/" + file.name; }

 private:
  StateFile(std::string data_dir, int directory, int lock);

  const std::string data_dir_;
  const OwnedFd directory_;
  const OwnedFd lock_;
  bool in_doubt_ = false;  // the last save failed, so the files may not be durable
};

}  // namespace azimuth
