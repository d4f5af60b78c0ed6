// What a node must not forget: its promises, the epochs and their lineages, the group's voters.
//
// Invariants: saved, and on the disk (fsync), before the message that depends on it leaves (I1).
// Epochs only grow. `forks` is in the order of epochs, each epoch once. A text that is cut short,
// altered or of another cluster does not decode: a node with such a file does not vote. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/position.h"
#include "conf/result.h"
#include "health/redis/local_redis.h"

namespace azimuth {

// Where an epoch's history begins (the leader-epoch cache of Kafka's KIP-101): what an older epoch
// wrote beyond `begin` is not in it.
struct Fork {
  std::uint64_t epoch = 0;
  std::string replid;
  std::uint64_t begin = 0;  // offset

  friend bool operator==(const Fork&, const Fork&) = default;
};

// The voters of the group, and who was taken out of it. Versions differ by one voter at most
// (Raft's single-server change), so that any majority of one meets any majority of the next. No
// node is in both lists.
struct Electorate {
  std::uint64_t epoch = 0;          // of the leader that made it
  std::uint64_t version = 0;        // 0: the group does not exist yet
  std::vector<std::string> voters;  // sorted
  // Taken out by an operator, and kept out until an operator takes them in again. Sorted; at most
  // kRemovedMax with kRemovedBytesMax of names.
  std::vector<std::string> removed = {};
  // The primary region, by an operator's command: its members are to vote and no others, whatever
  // their cluster.voter says. Empty: that setting decides.
  std::string region = {};

  std::size_t majority() const noexcept { return voters.size() / 2 + 1; }
  bool has(std::string_view node) const noexcept;
  bool removes(std::string_view node) const noexcept;
  bool has_room_to_remove(std::string_view node) const;
  bool has_room_for_region(std::string_view name) const;
  // `removed` as it is saved and sent: with the region as one more name, which no node can have. So
  // a release without regions keeps it and passes it on. The limits of `removed` hold for this.
  std::vector<std::string> removed_and_region() const;
  void set_removed_and_region(std::vector<std::string> names);
  // Sorted, each once, no one both in and out, and names that a file's words can hold.
  bool well_formed() const;
  // A leader whose predecessor's last change did not reach a majority may overrule it.
  bool newer_than(const Electorate& other) const noexcept {
    return epoch != other.epoch ? epoch > other.epoch : version > other.version;
  }
  friend bool operator==(const Electorate&, const Electorate&) = default;
};
// Whether `names` is within the size limits of Electorate::removed.
bool fit_as_removed(const std::vector<std::string>& names);

// What a node remembers of a split (splits.md). Empty again once it has rejoined a majority.
struct SplitState {
  // While it accepts a split's epoch: the last one that it accepted of a majority, and whether it
  // led that one and has followed nobody since.
  std::uint64_t accepted = 0;
  bool led = false;
  // The table of its Redis's data, from learning another table until that Redis is in sync.
  // Also after a restore or an election that parts the histories as a split does.
  std::vector<Fork> kept;
  bool wrote = false;  // its Redis has been a primary, and may hold writes to merge

  friend bool operator==(const SplitState&, const SplitState&) = default;
};

// Versions of the electorate that a majority has saved, with one leader and the same voters. In one
// history no version is saved by two majorities in different ways.
struct VersionRange {
  std::uint64_t first = 0, last = 0;
  std::uint32_t digest = 0;  // of that leader and those voters

  friend bool operator==(const VersionRange&, const VersionRange&) = default;
};
inline constexpr std::size_t kVersionRangesMax = 4;

// A voter whose copies the leader does not count: no `quorum` write beyond `counted_to` rests on
// it.
struct Behind {
  std::string node;
  Position counted_to;

  friend bool operator==(const Behind&, const Behind&) = default;
};

// What a node remembers of the others, in a file of its own. A node without that file is as safe as
// release 0.3.0, which has none. An outdated `behind` or `checkpoints_from` would be unsafe.
struct MembersState {
  // Other nodes with a Redis, and witnesses. Sorted; each at most kRememberedMax.
  std::vector<std::string> with_redis = {}, witnesses = {};
  std::vector<Behind> behind = {};           // of the last epoch, if this node led it
  std::vector<VersionRange> committed = {};  // the last ones, in order
  std::uint32_t lease_ms = 0;                // no longer grant of this node's may be alive
  // A checkpoint covers every `quorum` write beyond this, in the epochs that this node has
  // accepted. kNoLimit: that does not hold for the last of them.
  Position checkpoints_from = kNoLimit;

  friend bool operator==(const MembersState&, const MembersState&) = default;
};
inline constexpr std::size_t kRememberedMax = 256;

// Whether `old` may stay on a disk that does not take `now`.
bool is_still_true(const MembersState& old, const MembersState& now);

struct GroupState {
  std::string cluster, node;
  std::uint64_t promised = 0;  // no older epoch gets anything from this node
  std::string promised_to;     // the coordinator that the promise was given to
  std::uint64_t accepted = 0;  // the epoch whose leader it follows, or is
  std::string leader;          // of `accepted`
  Electorate electorate;
  std::vector<Fork> forks;
  // A voter that came back without its state: it may have given promises that it does not know of,
  // and gives none until the leader has admitted it again.
  bool forgetful = false;
  // Its Redis is one of the group's: what it holds may be overwritten by the group's data.
  bool adopted = false;
  // The process of the local Redis that was last known to hold all that it ever acknowledged;
  // another run_id may have forgotten.
  std::string intact_run_id;
  // The epoch that this node led when it was ended in an orderly way, its Redis fenced and whole:
  // no write came after, so what that Redis keeps on its disk is all that was ever acknowledged. 0:
  // none.
  std::uint64_t rested = 0;
  // Drawn when the group's first leader took over, and the same at all its nodes: two groups of one
  // name are told apart by it. 0: not known (yet).
  std::uint32_t founding = 0;
  SplitState split = {};
  // Its Redis, or that Redis's disk, may hold a backup that the group has not taken.
  bool restoring = false;
  MembersState members = {};

  friend bool operator==(const GroupState&, const GroupState&) = default;
};

// The files' texts: line-oriented documents with a checksum over all of it. `members` is not in the
// first, since older releases take a line that they do not know for damage.
std::string encode(const GroupState& state);
Result<GroupState> decode_group_state(std::string_view text);
std::string encode(const MembersState& members);
// Damaged text holds nothing. Lines of a newer release are skipped.
MembersState decode_members(std::string_view text);

// Of the history that `forks` tells: the last epoch whose lineage `replid` is; 0 if none.
std::uint64_t epoch_of(const std::vector<Fork>& forks, std::string_view replid);

// Where the history of a Redis ends, in terms of `forks`; nothing if it is of no known lineage.
// `replid2` holds up to and without `second_offset`. What an epoch's lineage holds from before that
// epoch began counts as its predecessor's: a replica has the new replid as soon as it is attached.
std::optional<Position> position_of(const std::vector<Fork>& forks, std::string_view replid,
                                    std::uint64_t offset, std::string_view replid2,
                                    std::int64_t second_offset);
std::optional<Position> position_of(const std::vector<Fork>& forks, const LocalRedis& redis);

// The latest of this cluster's checkpoints in the data of `redis`. Nothing if there is none, or if
// that data may be a backup.
std::optional<Checkpoint> checkpoint_of(const GroupState& state, const LocalRedis& redis);

// The table of a history that goes on from `from` (nothing: from the empty one) as `fork`.
std::vector<Fork> forked(std::vector<Fork> forks, const std::optional<Position>& from, Fork fork);

// Equal tables have equal digests.
std::uint64_t digest(const std::vector<Fork>& forks);
std::uint64_t digest(const std::vector<std::string>& names);

// --- fork tables that end in the epochs of a split (conf/split_epoch.h) --------------------------
// Invariant: what a split wrote never counts as progress in the majority's history. Elections and
// followers compare bases, so that no `quorum` write gives way to a split (I3, I5).

bool ends_in_split(const std::vector<Fork>& forks);

// The base of `position`: where its history left the last epoch that a majority led. A split that a
// majority has since continued is part of the majority's history.
Position base_of(const std::vector<Fork>& forks, Position position);

// The table that describes the data of `redis`: the leader's, or the one that the node has kept.
const std::vector<Fork>& history_of(const GroupState& state, const LocalRedis& redis);

// `forks` up to `from`, such that forked() can add a split's epoch without dropping the base.
// Nothing if that is impossible.
std::optional<std::vector<Fork>> with_room_for_split(std::vector<Fork> forks, Position from);

}  // namespace azimuth
