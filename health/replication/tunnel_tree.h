// Decides from whom each replica's Redis replicates in this epoch: directly from the primary, or
// from another member near it, so that the stream crosses each boundary between zones and regions
// as seldom as safety allows.
//
//   primary's zone    another zone of its region     another region
//   p --- all         p --- head --- the others      p --- head --- heads of zones --- the others
//
// Invariants:
//   - No order can create a ring, whichever datagrams are late or lost. Member A can become the
//     source of member B only if every member on the path from A to the primary has confirmed its
//     last order. That path includes A, and must not include B. Moving straight to the primary is
//     always allowed.
//   - Moves that only save traffic happen one at a time, and only for members that are in sync.
//   - A member leaves its source at once if the source is lost, or after a timeout if the source
//     sends nothing.
//   - A full copy comes from a nearby member if one has the data, or soon will. A large copy would
//     slow the primary's writers, so a replica sends the copy if that replica is as near as the
//     primary.
//   - Only voters that replicate directly from the primary count for `quorum` writes. If there are
//     enough voters, those writes survive the loss of any one such voter, or of one zone other than
//     the primary's.
//
// Pure; used by the leader (the primary's node).
//
// A member's *source* is the node that it replicates from. An *order* (TreeOrder) tells a member to
// change its source. To *move* a member is to give it such an order. A *head* is the member that
// passes the stream on within its zone or region.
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

// The leader's view of another member. A source is given as a node id, or is empty for the primary.
struct TreeNode {
  std::string id, zone, region;
  bool votes = true;
  bool alive = false;               // gossip does not suspect the member of being down
  bool leaving = false;             // the member is shutting down
  bool heard = false;               // the member has reported the fields below in this epoch
  bool in_sync = false;             // the member follows this epoch, and its link is up
  bool intact = false;              // the member's Redis holds every write that it acknowledged
  bool able = true;                 // the member's release can replicate from another replica
  bool copying = false;             // the member is receiving a full copy
  bool waits = false;               // the member is queued for a full copy at its source
  std::uint64_t copies_broken = 0;  // counts the member's interrupted copies
  std::uint64_t offset = 0;
  // The version of the last TreeOrder that the member has carried out, or 0 if the member has
  // carried out no order from this leader.
  std::uint64_t version = 0;
  std::string source;     // the source that the member reports
  Duration round_trip{};  // the round-trip time between the leader and this member
};

struct TreeSight {
  std::string zone, region;     // where the leader is
  std::vector<TreeNode> nodes;  // the other members, sorted by id, without duplicates
  // How many voters must be in sync directly from the primary for `quorum` writes to succeed.
  std::size_t direct_needed = 0;
  // Whether members should replicate from each other at all. If false, each member is moved back to
  // the primary as soon as that move is safe.
  bool wanted = true;
  // Set during a switchover or a change of voters. No member is then moved just to save traffic.
  bool quiet = false;
};

struct TreeOrder {
  // Version 0 means that there is no order yet. The member then keeps its source, which at first is
  // the primary.
  std::uint64_t version = 0;
  std::string source;
  friend bool operator==(const TreeOrder&, const TreeOrder&) = default;
};

struct TreeChange {
  std::string node, from, to, why;
};

struct TreeTimes {
  // The least time between two moves of one member to save traffic.
  Duration apart = milliseconds(3000);
  Duration moving = milliseconds(500);  // How long a member may be without a link after a move.
  // How long a member may receive neither a stream nor a copy before it leaves its source.
  Duration patience = milliseconds(10'000);
  // How long a member avoids a source that it has left because no data came from there.
  Duration shun = milliseconds(60'000);
};

class TunnelTree {
 public:
  // `now` is the time at which the epoch began.
  explicit TunnelTree(Instant now, TreeTimes times = {}) : times_(times), began_(now) {}

  std::vector<TreeChange> update(Instant now, const TreeSight& sight);
  TreeOrder order_of(std::string_view node) const;

  // Call when `node` waits for a full copy of `dataset_bytes` from the primary. The next update()
  // looks for a better source.
  void on_copy_wanted(Instant now, std::string_view node, std::uint64_t dataset_bytes);
  // Returns the members that should get no copy from the primary, as they have or may soon have
  // another source.
  std::set<std::string> copied_elsewhere() const;

 private:
  struct Link {
    std::string source;
    std::uint64_t version = 0;
    Instant since{};           // when the source last changed
    bool was_in_sync = false;  // whether the member was in sync when its source last changed
    // Every source that the member may be using: the source in its last report, and the source in
    // each later order.
    std::set<std::string, std::less<>> maybe;
    bool settled = false;
    bool present = false;
    bool placed = false;  // place() has handled the member since it joined or returned
    // The time of the member's first request for a full copy since it was last in sync, or kNever.
    Instant asked = kNever;
    bool asks = false;   // the member needs a full copy whose source is not chosen yet
    bool large = false;  // the copy is so large that a replica should provide it
    // The time since which the member has been out of sync, while neither receiving a full copy nor
    // waiting in a queue that advances. kNever if the member is in sync or suspected to be down.
    Instant missing_since = kNever;
    // The part of TreeNode::copies_broken that is not blamed on the current source.
    std::optional<std::uint64_t> broken_before;
    std::uint64_t held = 0;  // a voter's offset when it was last in sync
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
  // Returns why `source` can no longer serve replicas, or an empty text if it can. Set `copies` if
  // `source` is sending a full copy. During a copy, the source need not be in sync itself.
  std::string lost(Instant now, const std::string& source, bool copies) const;
  // Returns why `node` gets no data from its source, or an empty text if there is no such problem.
  std::string why_no_data(Instant now, const TreeNode& node) const;
  bool is_ahead(const TreeNode& node, const std::string& source) const;
  bool are_abreast(const TreeNode& node, const std::string& source) const;
  bool leads_to_itself(const std::string& node) const;
  bool may_feed(Instant now, const std::string& source, const std::string& node) const;
  std::size_t height_below(std::string_view node) const;
  void order(Instant now, const std::string& node, const std::string& source, std::string why);

  const TreeNode* find(std::string_view node) const;
  bool fit(const TreeNode& node) const { return node.alive && node.in_sync && !node.leaving; }
  // Returns the voters that pass fit() and replicate directly from the primary.
  Names fit_and_direct() const;

  TreeTimes times_;
  Instant began_;
  std::map<std::string, Link, std::less<>> links_;
  std::uint64_t last_version_ = 0;
  TreeSight sight_;
  std::vector<TreeChange> changes_;
};

}  // namespace azimuth
