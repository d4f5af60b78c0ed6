// Whether a Redis holds writes that the group's history lacks, where the two parted, and which node
// has to merge those writes.
//
// Invariants: only the writes of a former primary of this group are merged (I5, I6). Each write has
// one keeper, so none is merged twice (I6). That is the primary that took it. Once that member has
// followed a successor, it can no longer read its tail. That successor is then the keeper, and no
// primary of another branch of the history is. Pure.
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

// What this node led last. It is empty once its Redis has followed another.
struct Reign {
  std::vector<Fork> forks;  // the history then, which the winner's replaces in the node's state
  std::uint64_t since = 0;  // the first epoch whose writes it keeps
  // Offsets up to which its tail has been saved: at all, and before it led again.
  std::uint64_t saved = 0, saved_before = 0;

  friend bool operator==(const Reign&, const Reign&) = default;
};

// What the Redis that began a new fork table held of the table before.
struct Origin {
  static constexpr Position kRestored{UINT64_MAX, 0};  // a backup replaces all
  std::uint64_t epoch = 0;                             // the first of the new table
  std::string replid;                                  // the lineage of `known`
  Position known;                                      // its checkpoint, or all of an epoch
  bool rested = false;                                 // it led that epoch, and stopped in order

  // For comparison with a file that has no checkpoint to show.
  Position at_best() const { return rested ? Position{known.epoch, UINT64_MAX} : known; }
  bool follows(const std::vector<Fork>& old) const {
    return !old.empty() && epoch > old.back().epoch;
  }
};

struct StreamEnd {
  std::string replid;
  std::uint64_t offset = 0;
};

// What this node remembers beside its reign.
struct Past {
  std::vector<Fork> history;  // the table that its Redis last followed or led in
  Origin origin;              // the latest that it has heard of
  StreamEnd ended = {};       // of the lineage that it led, if the node stopped behind the fence
};

// For a file or a datagram. Nothing if the text is damaged.
std::string to_text(const Reign& reign);
std::optional<Reign> reign_from(std::string_view text);
std::string to_text(const Past& past);
std::optional<Past> past_from(std::string_view text);

// Which writes this node has to merge if its side of a split loses.
class Custody {
 public:
  // The lineage that a node's Redis has now; empty if it is not known.
  using ReplidOf = std::function<std::string_view(const std::string& node)>;

  explicit Custody(Reign saved) : reign_(std::move(saved)) {}

  // `leader` leads the last epoch of `forks`, which must not be empty.
  void observe(const std::vector<Fork>& forks, const std::string& leader,
               const ReplidOf& replid_of);
  // This node does.
  void on_lead(const std::vector<Fork>& forks);
  void on_follow() { reign_ = {}; }
  void on_saved(std::uint64_t offset) { reign_.saved = reign_.forks.empty() ? 0 : offset; }
  const Reign& reign() const { return reign_; }

 private:
  // The leader of one epoch.
  struct Keeper {
    std::string node, replid;
    // A majority has left its lineage here, so it may have saved what lies behind.
    std::uint64_t saves_from = UINT64_MAX;
    std::string heir = {};  // the lineage that it followed first; empty until then
  };

  // Whether the writes of `epoch` have passed to a lineage of this reign.
  bool has_passed_on(std::uint64_t epoch) const;

  Reign reign_;
  std::map<std::uint64_t, Keeper> keepers_;  // by epoch
};

// What shows that a Redis is past the fork. The numbers are stored in files.
enum class Evidence : std::uint8_t {
  kProcess,   // it is the very process that led, and may still have its tail in the backlog
  kSnapshot,  // it has restarted from an RDB file that ends past the fork
  kLog,       // ... from an append-only file whose checkpoint is past the fork
  kNone,      // ... from a file that may be older, or another group's
  // These are never merged.
  kCopied,    // it has copied from `fork` to `begin`, and may itself have written up to `end`
  kUnplaced,  // its data has no place in the history, or only up to `fork` of `shared_replid`
};

struct Split {
  std::uint64_t epoch = 0;  // that the loser led
  std::string replid;       // of that epoch
  std::uint64_t begin = 0;  // the tail lies between these offsets
  std::uint64_t end = 0;
  // The last lineage and offset that both sides share. They differ from `replid` and `begin` if the
  // group has dropped the loser's whole epoch.
  std::string shared_replid = {};  // empty: they no longer show one
  std::uint64_t fork = 0;
  Evidence evidence = Evidence::kProcess;
  std::uint64_t shared_end = 0;  // how much of the shared lineage the loser has
  std::uint64_t saved = 0;       // up to here, an earlier tail of this node has saved or filed all

  // The same in each attempt to merge this tail.
  std::string id() const { return replid.substr(0, 16) + "-" + std::to_string(begin); }
  // The loser may hold writes from here to `begin` that an earlier primary is to merge.
  std::uint64_t inherited_from() const { return std::max(fork, saved); }
  bool inherits() const { return inherited_from() < begin && replid != shared_replid; }
};

// The offset up to which the history holds the lineage `replid`: unbounded for its present one,
// nothing for one that it does not know.
std::optional<std::uint64_t> reach_of(const std::vector<Fork>& forks, const std::string& replid);

// The latest checkpoint in the data of `redis`, or {}. Only those count whose replication id
// appears in `history`: another one may have come with a restored backup.
Checkpoint checkpoint_in(const std::vector<Fork>& history, const LocalRedis& redis);

// `forks`: the history of the primary that `redis` is about to follow. `redis` must be fenced.
std::optional<Split> find_split(const std::vector<Fork>& forks, const LocalRedis& redis,
                                const Reign& reign);
// What must be merged or kept before `redis` follows: find_split(), or else whatever it is known to
// hold beyond `forks`. Nothing if it is merely stale. For a replica the result tells only that it
// holds something; ask again once it has been promoted.
std::optional<Split> find_unshared(const std::vector<Fork>& forks, const LocalRedis& redis,
                                   const GroupState& state, const Reign& reign, const Past& past);
// What `redis`, which has no position, brings from `history` if it leads `epoch`.
Origin origin_of(std::uint64_t epoch, const std::vector<Fork>& history, const LocalRedis& redis,
                 const GroupState& state);

// Elections go on while a tail waits to be merged. This is where the history leaves the loser's by
// now; nothing if it may hold some of the tail, or no longer tells.
std::optional<std::uint64_t> fork_in(const std::vector<Fork>& forks, const Split& split);
// The loser was elected after all, so its tail is part of the history.
bool is_included(const Split& split, const std::vector<Fork>& forks);

}  // namespace azimuth::merge
