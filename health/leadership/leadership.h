// Who leads the group: leases, promises, elections, hand-overs. One of these in each node; it is
// told what happens and lists what to do.
//
// Invariants: at most one leader an epoch (I1); a promise is saved before it is answered; a leader
// counts its lease from before it asked (I2); the winner of an election is the highest position
// among a majority whose memory is whole, or nobody (I3, I5). Offsets of two lineages are never
// compared. Pure; owned by the control thread. The protocol: README.md.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/instant.h"
#include "conf/result.h"
#include "health/leadership/leadership_types.h"
#include "health/leadership/restore.h"
#include "health/replication/back_pressure.h"

namespace azimuth {

class Leadership {
 public:
  // `saved`: what the state file held; none: a node that has never been in a group, or has lost its
  // disk. `boot`: any number that differs at each start.
  Leadership(LeadershipSettings settings, std::optional<GroupState> saved, std::uint64_t boot,
             Instant now);
  ~Leadership();

  // `random`: 64 random bits.
  void on_tick(Instant now, std::uint64_t random);
  void on_message(Instant now, std::string_view from, const GroupMessage& message,
                  std::uint64_t random);
  void on_peer(Instant now, std::string_view node, const PeerFacts& facts);
  void on_pods(Instant now, PodCount count);
  // A member or a voter, now or once.
  bool knows(std::string_view node) const;
  void on_redis(Instant now, const LocalRedis& facts);
  // The data path has no write in flight any more (while view().handing_over).
  void on_drained(Instant now);

  // The nodes that this one cannot connect to by TCP; the first kVotersMax count. Repeat it every
  // two seconds while there are any. The first election waits for `all_tried`: none is in doubt.
  void on_reach(Instant now, std::vector<std::string> unreached, bool all_tried);
  // The nodes that say so of `node`, by id. A node without a vote knows it only of itself.
  std::vector<std::string> unreached_by(std::string_view node) const;
  // Whether datagrams arrive that were sealed with another cluster key.
  void on_other_key(Instant now, bool heard);

  // This node's tunnel of that epoch leads to `source` now, and nowhere else any more.
  void on_source(Instant now, std::uint64_t epoch, std::string_view source);
  void set_tunnel_tree(Instant now, bool wanted);
  // Another list also ends the effect of a switchover by hand.
  void set_preference(Instant now, Preference preference);
  const Preference& preference() const;
  // While this node leads: why the primary is not where it is preferred. Empty if it is.
  const std::string& placing() const;
  // The Redis of `node` asks this node's for a full copy, and waits. While this node leads, it may
  // have that of another one: whoever is in copied_elsewhere() is not to be copied to from here.
  void on_copy_wanted(Instant now, std::string_view node, std::uint64_t dataset_bytes);
  std::set<std::string> copied_elsewhere() const;
  // ... and who cannot load a full copy of this node's Redis, since its own is older.
  std::set<std::string> too_old() const;

  // A node without a vote has followed that epoch, of this group or of one that its voters have
  // founded anew: it goes on with a later one.
  void on_followed(Instant now, std::uint64_t epoch);

  // While it follows `epoch`, this node treats its grant as one that never runs out: it elects
  // nobody, unless the leader itself gives its lease up (leave.h). 0 ends that.
  void set_pledge(std::uint64_t epoch);

  // This node is about to end: nobody is to hand over to it.
  void on_leaving(Instant now);
  // It ends now, and no write will reach its Redis any more: the last state to save.
  void on_rest(Instant now);

  // Takes a wish of any kind but kRestore, at any node. A node that does not lead passes the wish
  // on under the same id, and the leader answers. Answers come in LeadershipOutbox::results, unless
  // a datagram is lost; a wish that is still under way may be asked again under its id.
  //
  // A switchover or an election by force is answered with WishStanding::kTaken, accepted or not,
  // and its success shows in view(). kRefused follows if an accepted switchover is abandoned.
  void ask(Instant now, const Wish& wish);

  // An operator's, or the drain's, wish. The result says why not; that it succeeded shows in
  // view(). Asked of any node: a node that does not lead passes the wish on.
  Outcome switch_over(Instant now, std::string_view to);
  Outcome force(Instant now, std::string_view node);
  // `node` is taken out of the group, or let in again (kRemove, kAdd); or the wish is about the
  // primary region. Asked of any node, and again with the same id until the answer comes by the
  // outbox, from whoever leads by then: that it is done, or why not.
  void change_members(Instant now, Wish::Kind kind, std::string_view node, std::uint64_t id);
  // What this node tells the others: its setting, unless an operator has named the primary region.
  bool wants_vote() const;

  // A restore (restore.h). Only a replica that votes and is in sync can begin one.
  Outcome begin_restore(Instant now);
  // The local Redis has loaded the backup under the replication id `replid`, and is to be elected.
  void commit_restore(Instant now, std::string_view replid);
  // Must follow each begin_restore(). A Redis that was not elected follows the primary again.
  void end_restore(Instant now);
  RestoreProgress restore_progress(Instant now) const;

  Instant next_wakeup() const;
  [[nodiscard]] LeadershipOutbox take_outbox();
  const GroupView& view() const;
  const GroupState& state() const;

  // While this node leads: what the group's others with a Redis last told of how far they are. The
  // ids are good until the next call of anything here.
  std::vector<ReplicaProgress> replicas() const;
  // ... and where the tunnels of the others lead, as far as they have told; by node.
  std::vector<std::pair<std::string, std::string>> sources() const;
  // ... and asks one of them again, out of turn.
  void ask_again(Instant now, std::string_view node);
  // How often this node has given a replica another source since it started.
  std::uint64_t source_changes() const;

 private:
  struct Machine;
  std::unique_ptr<Machine> machine_;
};

}  // namespace azimuth
