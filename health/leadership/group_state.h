// The state that a node keeps on disk: its promises, the voters, and the fork table, which lists
// the replication id and first offset of each epoch.
//
// Invariants: the state is fsynced before any message that depends on it is sent (I1). Epochs only
// grow. `forks` is sorted by epoch, without duplicates. A node does not vote if its file is
// truncated, altered or from another cluster. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/limits.h"
#include "conf/position.h"
#include "conf/result.h"
#include "health/leadership/removals.h"
#include "health/redis/local_redis.h"

namespace azimuth {

// Records where an epoch begins, like the leader-epoch cache of Kafka's KIP-101. Writes of older
// epochs beyond the offset `begin` are not part of this epoch's history.
struct Fork {
  std::uint64_t epoch = 0;
  std::string replid;
  std::uint64_t begin = 0;  // a replication offset

  friend bool operator==(const Fork&, const Fork&) = default;
};

// The cluster's voters, and the nodes that were removed from the cluster. No node is in both lists.
// Consecutive versions differ by at most one voter (Raft's single-server change), so any majority
// of one version overlaps with any majority of the next.
struct Electorate {
  std::uint64_t epoch = 0;          // the epoch of the leader that made this version
  std::uint64_t version = 0;        // 0 if the cluster does not exist yet
  std::vector<std::string> voters;  // sorted
  // The nodes that an operator has removed. They stay out until an operator adds them again. The
  // list is sorted, and has at most kRemovedMax names with at most kRemovedBytesMax bytes in total.
  // Older names make room for new ones, and are then kept in MembersState::removals.
  std::vector<std::string> removed = {};
  // The primary region, if an operator has set one. Only its members should then vote, regardless
  // of cluster.voter. If this is empty, cluster.voter decides.
  std::string region = {};

  std::size_t majority() const noexcept { return voters.size() / 2 + 1; }
  bool has(std::string_view node) const noexcept;
  bool removes(std::string_view node) const noexcept;
  // Returns `removed` in the form that is saved and sent, with "@" + region as an extra name. An
  // older release that knows no regions takes that name for a removed node, and so preserves it.
  // The extra name counts towards the size limits of `removed`.
  std::vector<std::string> removed_and_region() const;
  void set_removed_and_region(std::vector<std::string> names);
  // Whether both lists are sorted and share no name, and all names are unique and consist of
  // printable ASCII without spaces.
  bool well_formed() const;
  // Whether this electorate supersedes `other`. The epoch is compared before the version, so that a
  // new leader can overrule its predecessor's unfinished change of voters.
  bool newer_than(const Electorate& other) const noexcept {
    return epoch != other.epoch ? epoch > other.epoch : version > other.version;
  }
  friend bool operator==(const Electorate&, const Electorate&) = default;
};
// Whether `names` is within the size limits of Electorate::removed.
bool fit_as_removed(const std::vector<std::string>& names);
// The longest name of a primary region. With its prefix, it is sent like the name of a node.
inline constexpr std::size_t kRegionBytesMax = kNameBytesMax - 1;

// What a node remembers of a network split (splits.md). The fields are reset once the node has
// rejoined a majority.
struct SplitState {
  // During a split, `accepted` is the last epoch that this node accepted from a majority's leader.
  // `led` is true if this node was that leader, and has followed no other node since.
  std::uint64_t accepted = 0;
  bool led = false;
  // The previous fork table. When a new leader's table describes a different history, only the
  // previous table gives the local Redis's data a position. So it is kept here until Redis has
  // synced with that leader. The history can change after a network split, a restore or an
  // election.
  std::vector<Fork> kept;
  // The local Redis has been a primary, and may hold writes that must be merged into the new
  // primary.
  bool wrote = false;

  friend bool operator==(const SplitState&, const SplitState&) = default;
};

// A range of consecutive electorate versions that a majority has saved, all with the same leader
// and voters. A cluster never saves two different electorates under one version. So if two nodes
// have different digests for a version, some data_dir was restored from an old copy.
struct VersionRange {
  std::uint64_t first = 0, last = 0;
  std::uint32_t digest = 0;  // a hash of the leader's and the voters' ids

  friend bool operator==(const VersionRange&, const VersionRange&) = default;
};
inline constexpr std::size_t kVersionRangesMax = 4;

// A lagging voter. No `quorum` write beyond `counted_to` relies on this voter's copy.
struct Behind {
  std::string node;
  Position counted_to;

  friend bool operator==(const Behind&, const Behind&) = default;
};

// The value of MembersState::quorum_epoch in a file or a message of release 0.5.0.
inline constexpr std::uint64_t kAnyEpoch = UINT64_MAX;

// What a node remembers about the other nodes. It is saved in a separate file, group.members.
// Losing that file is harmless: the node is then as safe as release 0.3.0, which has no such file.
// But an outdated file would be unsafe (is_still_true()).
struct MembersState {
  // Other nodes with a Redis, and witnesses. Sorted; each at most kRememberedMax.
  std::vector<std::string> with_redis = {}, witnesses = {};
  std::vector<Behind> behind = {};           // the lagging voters, if this node led the last epoch
  std::vector<VersionRange> committed = {};  // the latest ranges, oldest first
  // An upper bound on the length of any unexpired lease that this node has granted. After a
  // restart, the node waits at least this long before it votes.
  std::uint32_t lease_ms = 0;
  // In the epochs that this node has accepted, every `quorum` write beyond this position is covered
  // by a checkpoint. kNoLimit means that there is no such guarantee, not even for the latest epoch.
  Position checkpoints_from = kNoLimit;
  // The last epoch that may have had a `quorum` write or a `strong` read, or 0. A majority saves it
  // before the first such request of an epoch is answered.
  std::uint64_t quorum_epoch = kAnyEpoch;
  bool diskless = false;  // no member's Redis saves anything
  // If the local Redis loads data that reaches one of these positions, it has lost no write that it
  // acknowledged. It has synced each write since the first, and the node has stopped at the second.
  Position synced_from = kNoLimit, stopped_at = kNoLimit;
  std::vector<Removal> removals = {};  // the record of removed nodes (removals.h)

  friend bool operator==(const MembersState&, const MembersState&) = default;
};
inline constexpr std::size_t kRememberedMax = 256;

// Whether the previously saved state `old` may safely stay on disk if the new state `now` cannot be
// saved.
bool is_still_true(const MembersState& old, const MembersState& now);

struct GroupState {
  std::string cluster, node;
  std::uint64_t promised = 0;  // this node refuses all epochs below this one
  std::string promised_to;     // the node that asked for the promise in `promised`
  std::uint64_t accepted = 0;  // the epoch that this node follows or leads
  std::string leader;          // the leader of the epoch `accepted`
  Electorate electorate;
  std::vector<Fork> forks;
  // True if this voter has lost its saved state. It may have forgotten promises, so it gives no new
  // ones until the leader readmits it.
  bool forgetful = false;
  // True if the local Redis belongs to the cluster, which may therefore overwrite its data.
  bool adopted = false;
  // The run id of the last local Redis process known to hold every write that it acknowledged. A
  // process with another run id may have lost writes in the restart.
  std::string intact_run_id;
  // The epoch that this node led when it shut down cleanly, or 0. Its Redis had lost nothing and
  // took no further writes, so that Redis's files hold every acknowledged write.
  std::uint64_t rested = 0;
  // The cluster's random id, chosen by its first leader; 0 if not known yet. It tells apart two
  // clusters with the same name.
  std::uint32_t founding = 0;
  SplitState split = {};
  // True if the local Redis or its files may hold a backup whose restore has not completed.
  bool restoring = false;
  MembersState members = {};

  friend bool operator==(const GroupState&, const GroupState&) = default;
};

// These functions write and parse the state file and group.members. Both files are lines of text
// with a final checksum. GroupState::members goes into a separate file, because older releases
// treat an unknown line in the state file as damage.
std::string encode(const GroupState& state);
Result<GroupState> decode_group_state(std::string_view text);
std::string encode(const MembersState& members);
// Returns an empty state if the text is damaged. Skips unknown lines from a newer release.
MembersState decode_members(std::string_view text);

// Returns the last epoch in `forks` that has the replication id `replid`, or 0.
std::uint64_t epoch_of(const std::vector<Fork>& forks, std::string_view replid);

// Returns the epoch and offset at which a Redis's data ends, or nullopt if neither replication id
// is in `forks`. `replid2` applies to offsets below `second_offset`. An offset before an epoch's
// start belongs to the previous epoch, because a replica takes the new id before it has caught up.
std::optional<Position> position_of(const std::vector<Fork>& forks, std::string_view replid,
                                    std::uint64_t offset, std::string_view replid2,
                                    std::int64_t second_offset);
std::optional<Position> position_of(const std::vector<Fork>& forks, const LocalRedis& redis);

// Returns the latest of this cluster's checkpoints in the data of `redis`. Returns nullopt if there
// is none, or if the data may come from a backup whose restore has not completed.
std::optional<Checkpoint> checkpoint_of(const GroupState& state, const LocalRedis& redis);

// Returns `forks` cut off after the epoch of `from`, with `fork` appended. If `from` is nullopt,
// the result holds only `fork`.
std::vector<Fork> forked(std::vector<Fork> forks, const std::optional<Position>& from, Fork fork);

// Returns a hash of the list, so that nodes can compare their lists without sending them.
std::uint64_t digest(const std::vector<Fork>& forks);
std::uint64_t digest(const std::vector<std::string>& names);

// --- fork tables that end in the epochs of a split (conf/split_epoch.h) --------------------------
// Invariant: writes made without a majority during a network split never count as progress.
// Elections and followers compare positions without those writes (base_of()), so a split's data
// never replaces a `quorum` write (I3, I5).

bool ends_in_split(const std::vector<Fork>& forks);

// Returns `position` without the writes made during a split. If `position` lies in the split epochs
// at the end of `forks`, the result is the point at which that split began. Otherwise it is
// `position` itself. An earlier split whose data a majority has since taken over counts as ordinary
// history.
Position base_of(const std::vector<Fork>& forks, Position position);

// Returns the fork table that describes the data of `redis`. That is either the leader's table
// (`state.forks`) or this node's previous one (`state.split.kept`).
const std::vector<Fork>& history_of(const GroupState& state, const LocalRedis& redis);

// Returns `forks` cut off after the epoch of `from`, ready for forked() to append a split's epoch.
// forked() drops the oldest entry of a full table, and that must not be the majority's last epoch.
// So this function frees another entry if necessary. Returns nullopt if it cannot.
std::optional<std::vector<Fork>> with_room_for_split(std::vector<Fork> forks, Position from);

}  // namespace azimuth
