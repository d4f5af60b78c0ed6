// Reads and writes the files in a node's data_dir. The most important one is the state file, which
// holds the node's votes (health/leadership/group_state.h).
//
// Invariants: save() succeeds only after fsync of both the file and the directory. The state file
// always holds one whole state, the old or the new. If the file is damaged or belongs to another
// node, this node does not start, because it might vote twice. A lock keeps other processes out of
// the data_dir. All writes block. Use background_save.h to run them on another thread. Only one
// thread at a time may write a given file.
#pragma once

#include <array>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "conf/limits.h"
#include "conf/result.h"
#include "health/config/record.h"
#include "health/leadership/group_state.h"
#include "proxy/net/files.h"

namespace azimuth {

struct SavedFile {
  const char* name;
  std::size_t bytes_max = kGroupStateFileBytesMax;
  // The advice that the operator gets if the file is damaged. If this field is set, a damaged file
  // stops the node from starting. If the field is null, a damaged file counts as missing.
  const char* if_damaged = nullptr;
};

// Lists the files that a cluster node keeps in its data_dir, with each file's size limit and what
// to do if it is damaged. The files of unmerged writes are not listed; see proxy/merge. Passwords
// in the listed files are encrypted with KeyChange::cipher().
namespace saved {

// Holds the node's votes. An operator may move a damaged file away. That is safe, because a node
// that has lost this file waits before it votes again.
inline constexpr SavedFile kState{
    "group.state", kGroupStateFileBytesMax,
    "This node does not start, since it might vote twice in one election. Put a copy of the file "
    "back that is known to be the latest; or, if there is none, move the file away: the node then "
    "joins as one that knows nothing"};
inline constexpr SavedFile kMembers{"group.members"};
inline constexpr SavedFile kStaleBelow{"stale.below"};
// Holds the other members' last addresses (health/gossip/address_book.h).
inline constexpr SavedFile kAddresses{"peer.addresses", 128 * kKiB};
// Holds the cluster's users and settings (health/config/store.h). It also records which users and
// settings the local Redis has applied. The size limit is high, because every change is appended to
// the file.
inline constexpr SavedFile kConfig{
    "cluster.config", 16 * config::kRecordBytesMax,
    "Move it away: the node then fetches the cluster's users and settings from the primary"};
// Holds the cluster's history (health/history/fact_set.h).
inline constexpr SavedFile kHistory{"cluster.history", kMiB};
inline constexpr SavedFile kQuorumOnly{"quorum.only"};  // see group/history/quorum_only_keeper.h
// Only releases up to 0.4.0 write the next three files. StateFile::load() removes them.
inline constexpr SavedFile kAofMark{"aof.mark"};
inline constexpr SavedFile kAofReached{"aof.reached"};
inline constexpr SavedFile kAofSize{"aof.size"};
inline constexpr SavedFile kDivergence{"redis.applied"};
inline constexpr SavedFile kLastSeen{"redis.seen"};  // see health/merge/changed_files.h
inline constexpr SavedFile kReign{"merge.reign"};
inline constexpr SavedFile kPast{"merge.past"};
inline constexpr SavedFile kForks{"merge.forks"};  // see health/merge/fork_records.h
inline constexpr SavedFile kFormerKeys{"former.keys"};
inline constexpr SavedFile kTakeoverProgress{"source"};
inline constexpr SavedFile kSourceUsers{"source.users", 64 * kMiB};
inline constexpr SavedFile kFoundSettings{"redis.found"};
inline constexpr SavedFile kLeft{"left"};
inline constexpr SavedFile kLeaveState{
    "leave.state", 2 * kMiB,
    "This node cannot tell whether its cluster was dissolved. If it was not, remove the file"};

// The files that are valid only for the node's current cluster. After `azimuth leave`, a node
// removes them before it joins another cluster. kLeaveState must come last. As long as that file
// exists, the next start resumes an interrupted removal.
inline constexpr std::array kOfCluster{kState,      kMembers,    kConfig,  kAofMark,  kAofReached,
                                       kAofSize,    kDivergence, kReign,   kPast,     kSourceUsers,
                                       kAddresses,  kStaleBelow, kHistory, kLastSeen, kForks,
                                       kQuorumOnly, kLeaveState};

}  // namespace saved

class StateFile {
 public:
  // Creates the directory if it is missing, and locks it. An error tells the operator what to do.
  static Result<std::unique_ptr<StateFile>> open(const std::string& data_dir);

  // Returns the saved state, or nothing if the file does not exist.
  Result<std::optional<GroupState>> load(const std::string& cluster, const std::string& node) const;
  // Writes group.state and group.members if they have changed. Preallocated spare files allow these
  // writes on a full disk. If writing group.members still fails, save() writes group.state, and
  // then removes the old group.members. The old file is kept only if its content is
  // still correct (see is_still_true()).
  Outcome save(const GroupState& state);
  // Tests whether save() would succeed now, by rewriting the state file.
  Outcome rewrite_state() const;

  // The functions below handle the directory's other files, and may be called from any thread.
  // read() returns an empty string for an unreadable file. replace() is atomic and durable.
  std::string read(const SavedFile& file) const { return load_bytes(file).value_or(""); }
  Outcome replace(const SavedFile& file, std::string_view text) const;
  // Like read(), but returns an error if the file exists and cannot be read. A missing file gives
  // an empty string.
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
