// Lists the files that a cluster node keeps in its data_dir, with each file's size limit and what
// to do if it is damaged. The files of unmerged writes are not listed; see proxy/merge. Passwords
// in the listed files are encrypted with KeyChange::cipher().
#pragma once

#include <array>
#include <cstddef>

#include "conf/limits.h"
#include "health/config/record.h"
#include "health/leadership/group_state.h"

namespace azimuth {

struct SavedFile {
  const char* name;
  std::size_t bytes_max = kGroupStateFileBytesMax;
  // Advice for the operator. If it is set, a damaged file stops the node from starting.
  // If it is null, a damaged file counts as missing.
  const char* if_damaged = nullptr;
};

namespace saved {

// Holds the node's votes. An operator may move a damaged file away. That is safe, because a node
// that has lost this file waits before it votes again.
inline constexpr SavedFile kState{
    "group.state", kGroupStateFileBytesMax,
    "This node does not start, since it might vote twice in one election. Put a copy of the file "
    "back that is known to be the latest; or, if there is none, move the file away: the node then "
    "joins as one that knows nothing"};
inline constexpr SavedFile kMembers{"group.members"};
// Holds the cluster's users and settings (health/config/store.h). It also records which of them the
// local Redis has applied. The size limit is high, because every change is appended to the file.
inline constexpr SavedFile kConfig{
    "cluster.config", 16 * config::kRecordBytesMax,
    "Move it away: the node then fetches the cluster's users and settings from the primary"};
inline constexpr SavedFile kAofMark{"aof.mark"};
inline constexpr SavedFile kAofReached{"aof.reached"};
inline constexpr SavedFile kAofSize{"aof.size"};
inline constexpr SavedFile kDivergence{"redis.applied"};
inline constexpr SavedFile kReign{"merge.reign"};
inline constexpr SavedFile kPast{"merge.past"};
inline constexpr SavedFile kFormerKeys{"former.keys"};
inline constexpr SavedFile kSourceMark{"source"};
inline constexpr SavedFile kSourceUsers{"source.users", 64 * kMiB};
inline constexpr SavedFile kFoundSettings{"redis.found"};
inline constexpr SavedFile kLeft{"left"};
inline constexpr SavedFile kLeaveState{
    "leave.state", 2 * kMiB,
    "This node cannot tell whether its cluster was dissolved. If it was not, remove the file"};

// The files that belong to one cluster. After `azimuth leave`, a node removes them before it joins
// another cluster. kLeaveState must come last. As long as that file exists, the next start resumes
// an interrupted removal.
inline constexpr std::array kOfCluster{kState,      kMembers,     kConfig,     kAofMark,
                                       kAofReached, kAofSize,     kDivergence, kReign,
                                       kPast,       kSourceUsers, kLeaveState};

}  // namespace saved
}  // namespace azimuth
