// The file in which a node keeps what it must not forget (health/leadership/group_state.h), in its
// data_dir.
//
// Invariants: save() returns well only when the state is on the disk, file and name both (fsync);
// at every moment the file holds one whole state, the last one or the one before; a file that does
// not decode, or is another node's, is never taken for none: the node does not start, since it
// might vote twice. One process at a time has a data_dir (a lock that ends with the process). It
// waits for the disk: nothing may leave before, and elections are rare. Owned by one thread.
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
  // Makes the directory where it is not there, and locks it. Errors say what to do.
  static Result<std::unique_ptr<StateFile>> open(const std::string& data_dir);

  // What was saved; nothing where there never was a file.
  Result<std::optional<GroupState>> load(const std::string& cluster, const std::string& node) const;
  // Writes group.state and group.members, as far as they differ. On a full disk it uses the room of
  // their spares. Where the second cannot be written it stays, or is deleted if it is untrue.
  Outcome save(const GroupState& state);
  // Whether save() would succeed now. It writes the saved state again, and waits for the disk.
  bool can_save() const;

  // For the other files of the directory; any thread may call these. A file that cannot be read is
  // empty. replace() is as atomic and durable as save().
  std::string read(const SavedFile& file) const { return load_bytes(file).value_or(""); }
  Outcome replace(const SavedFile& file, std::string_view text) const;
  // As read(), but only a missing file is empty; any other fault is an error.
  Result<std::string> load_bytes(const SavedFile& file) const;
  // Adds to a file that exists. After an error a part of `text` may be there.
  Outcome append(const SavedFile& file, std::string_view text, bool durable) const;
  // Also removes the file's spare. A missing file is no error.
  Outcome remove(const SavedFile& file) const;
  // Renames the file to NAME.damaged. Returns false if there is no such file.
  bool set_aside(const SavedFile& file) const;
  // The error that ends the start, for a file with SavedFile::if_damaged.
  Error damaged(const SavedFile& file, const std::string& how) const;

  std::string path() const { return path_of(saved::kState); }
  std::string path_of(const SavedFile& file) const { return data_dir_ + "/" + file.name; }

 private:
  StateFile(std::string data_dir, int directory, int lock);

  const std::string data_dir_;
  const OwnedFd directory_;
  const OwnedFd lock_;
  bool in_doubt_ = false;  // the last save failed, so what can be read may not be on the disk
};

}  // namespace azimuth
