// Decides whether a Redis holds writes that the cluster's history lacks (its tail), where the two
// histories diverged (the fork), and which node must merge the tail. A lineage is the replication
// stream under one replication id. A fork table lists each epoch's lineage and first offset. To
// file writes is to put them into the conflict log.
// Invariants: only the writes of a former primary of this group are merged (I5, I6). Exactly one
// node, the keeper, is responsible for each write, so no write is merged twice (I6). At first the
// keeper is the primary that accepted the write. If that primary A later replicates from its
// successor B, A can no longer read its tail, so B becomes the keeper. A primary on another branch
// of the history never becomes the keeper. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "health/leadership/group_state.h"
#include "health/redis/local_redis.h"

namespace azimuth::merge {

// Describes this node's last term as primary. It is cleared once this node's Redis replicates from
// another primary.
struct Reign {
  // The fork table of that term. A copy is kept here, because the table in the node's GroupState is
  // overwritten with the new primary's table.
  std::vector<Fork> forks;
  std::uint64_t since = 0;  // the first epoch whose writes this node must merge
  // `saved` is the replication offset up to which the tail has been saved to disk. If this node is
  // re-elected after such a save, `saved_before` keeps the value that `saved` had at the election.
  std::uint64_t saved = 0, saved_before = 0;

  friend bool operator==(const Reign&, const Reign&) = default;
};

// A primary begins a new fork table if its Redis has no replication position, as after a restart
// from an AOF. An Origin says how much of the previous history that primary held, so that other
// members can tell whether they hold more.
struct Origin {
  // The value of `known` after a restore from a backup, which replaces all data.
  static constexpr Position kRestored{UINT64_MAX, 0};
  std::uint64_t epoch = 0;  // the first epoch of the new table
  std::string replid;       // the lineage of `known`
  // The position up to which the new table's first primary is known to hold the previous history.
  // Normally this is the primary's last checkpoint (an offset stored in its data). The offset is
  // UINT64_MAX if the primary holds the whole epoch.
  Position known;
  // True if the new table's first primary also led the epoch of `known`, and shut down cleanly.
  bool rested = false;

  // Returns `known`, extended to the end of its epoch if `rested` is set. A member compares its
  // data with this position if its own AOF has no recent checkpoint.
  Position at_best() const { return rested ? Position{known.epoch, UINT64_MAX} : known; }
  bool follows(const std::vector<Fork>& old) const {
    return !old.empty() && epoch > old.back().epoch;
  }
};

struct StreamEnd {
  std::string replid;
  std::uint64_t offset = 0;
};

// What this node remembers about earlier history, in addition to its Reign.
struct Past {
  // The fork table that was valid when this node's Redis was last a replica or the primary.
  std::vector<Fork> history;
  Origin origin;  // the latest Origin that this node has heard of
  // Where the replication stream ended when this node was last the primary. Set only if the node
  // stopped while writes were blocked.
  StreamEnd ended = {};
};

// These functions encode and decode a Reign or a Past, for files and datagrams. The decoders return
// nothing if the text is damaged.
std::string to_text(const Reign& reign);
std::optional<Reign> reign_from(std::string_view text);
std::string to_text(const Past& past);
std::optional<Past> past_from(std::string_view text);

// Tracks which writes this node has to merge if its side of a network split loses.
class Custody {
 public:
  // A callback that returns the current replication id of a node's Redis, or "" if it is unknown.
  using ReplidOf = std::function<std::string_view(const std::string& node)>;

  explicit Custody(Reign saved) : reign_(std::move(saved)) {}

  // Call with the cluster's present fork table, which must not be empty, and the leader of its last
  // epoch.
  void observe(const std::vector<Fork>& forks, const std::string& leader,
               const ReplidOf& replid_of);
  // Call when this node leads the last epoch of `forks`.
  void on_lead(const std::vector<Fork>& forks);
  void on_follow() { reign_ = {}; }
  void on_saved(std::uint64_t offset) { reign_.saved = reign_.forks.empty() ? 0 : offset; }
  const Reign& reign() const { return reign_; }

 private:
  // The leader of one epoch.
  struct Keeper {
    std::string node, replid;
    // The offset at which a primary elected by a majority diverged from this leader's lineage. This
    // leader may have saved its writes beyond that offset, to merge them itself.
    std::uint64_t saves_from = UINT64_MAX;
    // The first lineage that `node` replicated from after its term as leader; empty if there is
    // none.
    std::string heir = {};
  };

  // Whether a later primary in `reign_.forks` has become the keeper of the writes of `epoch`.
  bool has_passed_on(std::uint64_t epoch) const;

  Reign reign_;
  std::map<std::uint64_t, Keeper> keepers_;  // by epoch
};

// Says how azimuth knows that a Redis holds data beyond the fork. The numeric values are stored in
// files, so they must not change.
enum class Evidence : std::uint8_t {
  // Redis is still the process that was the primary, so its backlog may hold the tail.
  kProcess,
  kSnapshot,  // Redis has restarted from an RDB file that ends past the fork
  kLog,       // Redis has restarted from an AOF whose checkpoint is past the fork
  // There is no evidence. Redis has restarted from a file that may end before the fork, or may
  // belong to another group.
  kNone,
  // Redis received the writes from `Split::fork` to `Split::begin` as a replica, and may have
  // accepted its own writes up to `Split::end`. Such data is saved, but never merged.
  kCopied,
  // The data's position in the history is unknown. At best, the data is known to match the history
  // up to the offset `Split::fork` of `Split::shared_replid`. Such data is never merged either.
  kUnplaced,
};

// Begins the id of data from files that somebody has changed (changed_files.h).
inline constexpr std::string_view kChangedPrefix = "changed-";

struct Split {
  std::uint64_t epoch = 0;  // the epoch that the loser (the former primary) led
  std::string replid;       // the replication id of that epoch
  std::uint64_t begin = 0;  // the tail lies between these offsets
  std::uint64_t end = 0;
  // The last lineage and offset that the loser shares with the present primary. These differ from
  // `replid` and `begin` if the cluster's history omits the loser's whole epoch.
  std::string shared_replid = {};  // empty if the fork tables no longer have a common lineage
  std::uint64_t fork = 0;
  Evidence evidence = Evidence::kProcess;
  std::uint64_t shared_end = 0;  // how much of the shared lineage the loser has
  // This node has already saved or filed all writes up to this offset, as an earlier tail.
  std::uint64_t saved = 0;

  // Returns the merge's id, which is the same in each attempt to merge this tail.
  std::string id() const { return replid.substr(0, 16) + "-" + std::to_string(begin); }
  // Returns the offset at which the inherited writes start; they end at `begin`. The loser
  // replicated these writes from an earlier primary, which remains responsible for merging them.
  std::uint64_t inherited_from() const { return std::max(fork, saved); }
  bool inherits() const { return inherited_from() < begin && replid != shared_replid; }
  // Whether an AOF can give the tail. Only the fork can be located in such a file, so all writes
  // beyond the fork must be this node's to merge.
  bool may_be_in_aof() const {
    const bool lost_offset = evidence == Evidence::kLog || evidence == Evidence::kNone;
    return lost_offset && begin == fork && saved < fork;
  }
};

// Returns the offset up to which `forks` includes the lineage `replid`. The result is UINT64_MAX
// for the present lineage, and nothing for an unknown one.
std::optional<std::uint64_t> reach_of(const std::vector<Fork>& forks, const std::string& replid);

// Returns the tail that `redis` holds as a former primary, if any. `forks` is the history of the
// primary that `redis` is about to follow. Writes to `redis` must be blocked.
std::optional<Split> find_split(const std::vector<Fork>& forks, const LocalRedis& redis,
                                const Reign& reign);
// Returns the writes that must be merged or saved before `redis` follows a new primary. These are
// the result of find_split(), or else any data that `redis` is known to hold beyond `forks`.
// Data from changed files is always saved, as a whole.
// Returns nothing if `redis` is merely stale. For a replica, the result shows only that such writes
// exist, so promote the replica and then call this function again.
std::optional<Split> find_unshared(const std::vector<Fork>& forks, const LocalRedis& redis,
                                   const GroupState& state, const Reign& reign, const Past& past);
// Returns the Origin to announce if `redis`, which has no replication position, becomes the primary
// of `epoch`. `history` is the previous fork table.
Origin origin_of(std::uint64_t epoch, const std::vector<Fork>& history, const LocalRedis& redis,
                 const GroupState& state);

// Returns the offset at which `forks` now diverges from the loser's history. Elections can move
// that offset while a tail waits to be merged. Returns nothing if `forks` may include part of the
// tail, or no longer shows the fork.
std::optional<std::uint64_t> fork_in(const std::vector<Fork>& forks, const Split& split);
// Whether the tail has become part of the history, because the loser was elected after all.
bool is_included(const Split& split, const std::vector<Fork>& forks);

}  // namespace azimuth::merge
