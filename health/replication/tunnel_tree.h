// Decides from whom each replica's Redis replicates in this epoch: directly from the primary, or
// from another member near it, so that the stream crosses each boundary between zones and regions
// as seldom as safety allows.
//
//   primary's zone    another zone of its region     another region
//   p --- all         p --- head --- the others      p --- head --- heads of zones --- the others
//
// Invariants:
//   - No order can create a ring, whichever datagrams are late or lost. A member can be a source
//     only if it, and every member between it and the primary, has reported its own last order as
//     carried out, and if it does not itself hang below the member that is moved. Moving straight
//     to the primary is always allowed.
//   - To save traffic, only one member moves at a time, and only if it is in sync. A source that
//     is lost is left at once, and one that delivers nothing after a while.
//   - A member that needs a full copy gets it from near, if anybody there has the data or is about
//   to; and a large one from a replica that is as near as the primary, whose writers it would slow.
//   - Of the voters, as many replicate directly from the primary as `quorum` writes need, and one
//     more; and as many would remain without any one other zone, if there are enough. Only their
//     copies count.
//
// Pure; used by the leader.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"

namespace azimuth {

// A member beside the leader, as the leader knows it. A source is a node id; empty: the primary.
struct TreeNode {
  std::string id, zone, region;
  bool votes = true;
  bool alive = false;               // gossip does not suspect it
  bool leaving = false;             // is about to end
  bool heard = false;               // it has told the following, in this epoch
  bool in_sync = false;             // follows this epoch, and its link is up
  bool intact = false;              // its Redis holds all that it ever acknowledged
  bool able = true;                 // its release knows of sources
  bool copying = false;             // a copy is on its way to it
  bool waits = false;               // in its source's queue of copies
  std::uint64_t copies_broken = 0;  // so far
  std::uint64_t offset = 0;
  std::uint64_t version = 0;  // of the order that it has carried out last; 0: none of this leader's
  std::string source;         // where its tunnel leads
  Duration round_trip{};      // from the leader
};

struct TreeSight {
  std::string zone, region;     // the leader's
  std::vector<TreeNode> nodes;  // by id, each once
  // How many that vote must replicate straight from the primary, in sync, for `quorum` writes to
  // go on.
  std::size_t direct_needed = 0;
  bool wanted = true;  // false: all from the primary, as far as nothing is broken off for it
  // Something else moves (a hand-over, a change of voters): nothing for economy now.
  bool quiet = false;
};

struct TreeOrder {
  std::uint64_t version = 0;  // 0: none yet, it stays where it is; at first that is the primary
  std::string source;
  friend bool operator==(const TreeOrder&, const TreeOrder&) = default;
};

struct TreeChange {
  std::string node, from, to, why;
};

struct TreeTimes {
  Duration apart = milliseconds(3000);       // between two changes of one node for economy
  Duration moving = milliseconds(500);       // who moves may be without its link so long
  Duration patience = milliseconds(10'000);  // ... and without its stream, when it does not copy
  Duration shun = milliseconds(60'000);      // then this source is not tried again for so long
};

class TunnelTree {
 public:
  // `now`: when the epoch began.
  explicit TunnelTree(Instant now, TreeTimes times = {}) : times_(times), began_(now) {}

  std::vector<TreeChange> update(Instant now, const TreeSight& sight);
  TreeOrder order_of(std::string_view node) const;

  // Its Redis asks the primary's for a full copy of so much data, and waits: the next update()
  // looks for a better source.
  void on_copy_wanted(Instant now, std::string_view node, std::uint64_t dataset_bytes);
  // Who is not copied to by the primary: each has another source, or may have one in a moment.
  std::set<std::string> copied_elsewhere() const;

 private:
  struct Link {
    std::string source;
    std::uint64_t version = 0;
    Instant since{};           // of the last change
    bool was_in_sync = false;  // then
    // All that its tunnel may lead to: what was ordered since it last told, and what it told.
    std::set<std::string, std::less<>> maybe;
    bool settled = false;
    bool present = false;
    bool placed = false;                         // it had its first place
    Instant asked = kNever;                      // for a full copy, first since it was in sync
    bool asks = false;                           // ... and whose it gets is not settled yet
    bool large = false;                          // what it asks for
    Instant missing_since = kNever;              // out of sync and nothing on its way, since
    std::optional<std::uint64_t> broken_before;  // copies, not of this source
    std::uint64_t held = 0;                      // a voter's offset when it was last in sync
    std::string shunned;
    Instant shunned_until{};
  };
  using Wanted = std::map<std::string, std::string, std::less<>>;
  using Names = std::vector<std::string>;

  void take_in(Instant now);
  void watch(Instant now, const TreeNode& node);
  bool is_busy(const std::string& source) const;
  Wanted wanted() const;
  std::string head_of(const Names& candidates, const Names& dependants) const;
  void keep_enough_direct(Wanted& want) const;
  bool enough_direct(const Names& direct) const;
  void leave_what_is_lost(Instant now);
  void place(Instant now, const Wanted& want);
  void place_copies(Instant now, const Wanted& want);
  std::string instead_of_primary(Instant now, const TreeNode& node) const;
  bool may_have_nearer(Instant now, const TreeNode& node) const;
  bool is_near(Instant now, const TreeNode& each, const TreeNode& node) const;
  void lift(Instant now, const Wanted& want);
  void economize(Instant now, const Wanted& want);
  // Why `source` feeds nobody any more; empty: it does. `copies`: one that copies to its replica
  // may be without a stream of its own meanwhile.
  std::string lost(Instant now, const std::string& source, bool copies) const;
  // Why nothing comes from there to this node.
  std::string in_vain(Instant now, const TreeNode& node) const;
  bool is_ahead(const TreeNode& node, const std::string& source) const;
  bool are_abreast(const TreeNode& node, const std::string& source) const;
  bool leads_to_itself(const std::string& node) const;
  bool may_feed(Instant now, const std::string& source, const std::string& node) const;
  std::size_t height_below(std::string_view node) const;
  void order(Instant now, const std::string& node, const std::string& source, std::string why);

  const TreeNode* find(std::string_view node) const;
  bool fit(const TreeNode& node) const { return node.alive && node.in_sync && !node.leaving; }
  Names fit_and_direct() const;  // and voters

  TreeTimes times_;
  Instant began_;
  std::map<std::string, Link, std::less<>> links_;
  std::uint64_t last_version_ = 0;
  TreeSight sight_;
  std::vector<TreeChange> changes_;
};

}  // namespace azimuth
