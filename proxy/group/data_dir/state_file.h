// Reads and writes the files in a node's data_dir (saved_files.h). The most important one is the
// state file, which holds the node's votes (health/leadership/group_state.h).
//
// Invariants: save() succeeds only after fsync of both the file and the directory. The state file
// always holds one whole state, the old or the new. If the file is damaged or belongs to another
// node, this node does not start, because it might vote twice. A lock keeps other processes out of
// the data_dir. Saving blocks, because no message may be sent before the state is on disk. Blocking
// is acceptable, because elections are rare. Owned by one thread.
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
  // Creates the directory if it is missing, and locks it. An error tells the operator what to do.
  static Result<std::unique_ptr<StateFile>> open(const std::string& data_dir);

  // Returns the saved state, or nothing if the file does not exist.
  Result<std::optional<GroupState>> load(const std::string& cluster, const std::string& node) const;
  // Writes group.state and group.members if they have changed. Spare files make this possible on a
  // full disk. If writing group.members still fails, save() continues without it, and removes the
  // old group.members if its content is now wrong (see is_still_true()).
  Outcome save(const GroupState& state);
  // Tests whether save() would succeed now, by rewriting the state file. This call blocks.
  bool can_save() const;

  // The functions below handle the directory's other files, and may be called from any thread.
  // read() returns an empty string for an unreadable file. replace() is atomic and durable.
  std::string read(const SavedFile& file) const { return load_bytes(file).value_or(""); }
  Outcome replace(const SavedFile& file, std::string_view text) const;
  // As read(), but only a missing file is empty; any other fault is an error.
  Result<std::string> load_bytes(const SavedFile& file) const;
  // Appends to an existing file. After an error, a part of `text` may have been written.
  Outcome append(const SavedFile& file, std::string_view text, bool durable) const;
  // Removes the file and its preallocated spare, NAME.spare. A missing file is not an error.
  Outcome remove(const SavedFile& file) const;
  // Renames the file to NAME.damaged. Returns false if there is no such file.
  bool set_aside(const SavedFile& file) const;
  // Returns the start-up error for a damaged file. Requires that `file.if_damaged` is set.
  Error damaged(const SavedFile& file, const std::string& how) const;

  std::string path() const { return path_of(saved::kState); }
  std::string path_of(const SavedFile& file) const { return data_dir_ + "/" + file.name; }

 private:
  StateFile(std::string data_dir, int directory, int lock);

  const std::string data_dir_;
  const OwnedFd directory_;
  const OwnedFd lock_;
  bool in_doubt_ = false;  // the last save() failed, so the next one must write both files
};

}  // namespace azimuth
