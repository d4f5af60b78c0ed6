// Decides which node leads the cluster, by leases, elections and hand-overs (switchovers). Each
// node has one Leadership, a state machine that takes events and returns actions. See README.md.
//
// Invariants: an epoch has at most one leader (I1). A promise is saved before it is sent. A leader
// measures its lease from the time at which it sent the request, not from the answer (I2). An
// election needs a majority of voters that still have their saved state, and the highest data
// position among them wins (I3, I5). Offsets of unrelated histories are never compared. Pure; owned
// by the control thread.
//
// A member is a node with a Redis. The primary region is the region that an operator has chosen for
// the primary and the voters.
#pragma once

#include "conf/result.h"
#include "health/leadership/consensus/consensus.h"
#include "health/leadership/policies.h"
#include "health/replication/back_pressure.h"

namespace azimuth {

// Combines Consensus with the policies in policies.h. The rest of the public interface is inherited
// from Consensus: more input methods, next_wakeup() and take_outbox().
class Leadership final : public Consensus {
 public:
  // `saved` is the content of the state file, or nullopt if the node is new or has lost its disk.
  // `boot` is any number that differs at each start.
  Leadership(LeadershipSettings given, std::optional<GroupState> saved, std::uint64_t boot,
             Instant now);

  void on_message(Instant now, std::string_view from, const GroupMessage& message,
                  std::uint64_t random);
  void on_pods(Instant now, PodCount count);
  // Whether `node` is or was a member or a voter.
  bool knows(std::string_view node) const {
    return core_.peers.contains(node) || core_.returned.contains(node) || core_.remembers(node);
  }

  // Reports the nodes that this node cannot reach by TCP. Only the first kVotersMax are used.
  // Repeat the call every two seconds while there are any. `all_tried` means that the result for
  // every node is known. The cluster's first election waits for that.
  void on_reach(Instant now, std::vector<std::string> unreached, bool all_tried);
  // The ids of the nodes that report that they cannot connect to `node` by TCP. Such reports go
  // mainly to voters, so the result is incomplete if this node is not a voter.
  policy::Names unreached_by(std::string_view node) const override {
    return successors_.unreached_by(node);
  }
  // Reports whether this node is receiving datagrams that were encrypted with another cluster key.
  void on_other_key(Instant now, bool heard);
  // Reports the running members and witnesses that gossip refuses for their release. While there is
  // one, this node founds no cluster, leads no split, and gives up no voter.
  void on_refused(Instant now, std::vector<std::string> nodes);

  // Sets cluster.prefer. An operator's switchover suspends that setting, but changing the list of
  // names puts it back into effect.
  void set_preference(Instant now, Preference preference);
  const Preference& preference() const { return core_.settings.prefer; }
  // At the leader, returns a message that says why the primary has not moved to the member that
  // cluster.prefer ranks higher. The message is empty if there is no such member.
  const std::string& placing() const { return mover_.placement.why(); }
  // Call when the Redis of `node` is waiting for a full resync from this node. If this node leads,
  // it may tell `node` to copy from another replica instead. Do not send a copy to the nodes in
  // copied_elsewhere().
  void on_copy_wanted(Instant now, std::string_view node, std::uint64_t dataset_bytes);
  std::set<std::string> copied_elsewhere() const;
  // The members whose Redis is too old to load a full copy from this node's Redis.
  std::set<std::string> too_old() const { return {advice_.too_old.begin(), advice_.too_old.end()}; }

  // Submits an operator's command (a Wish) of any kind except kRestore. A node that does not lead
  // forwards the command to the leader. The answer appears in LeadershipOutbox::results, unless a
  // datagram is lost. The caller may resubmit an unanswered command with the same id.
  //
  // For a switchover or a forced election, the answer only says whether the operation has begun
  // (`accepted`), and view() shows the outcome. If a switchover is abandoned later, a second answer
  // with WishStanding::kRefused follows. While a successor catches up for a command, an answer
  // that is `accepted` and has WishStanding::kNotYet comes each second.
  void ask(Instant now, const Wish& wish);
  // Whether this node announces that it wants a vote. cluster.voter decides, unless an operator has
  // set a primary region.
  bool wants_vote() const;

  // Begins to restore a backup into the local Redis. RestoreProgress describes the steps. Returns
  // an error unless this node is a replica that votes and is in sync.
  Outcome begin_restore(Instant now);
  // Call once the local Redis has loaded the backup, and has the replication id `replid`. This node
  // then asks the primary to step down in its favour.
  void commit_restore(Instant now, std::string_view replid);
  // Call once for each begin_restore(), whatever the outcome. If this node was not elected, its
  // Redis replicates from the primary again.
  void end_restore(Instant now);
  RestoreProgress restore_progress(Instant now) const;

  const GroupView& view() const { return core_.view; }
  const GroupState& state() const { return core_.state; }
  const policy::Core& core() const { return core_; }

  // At the leader, returns the progress that each replica last reported. The ids in the result are
  // valid only until the next call on this object.
  std::vector<ReplicaProgress> replicas() const;
  // At the leader, returns each in-sync replica paired with the node that it replicates from.
  std::vector<std::pair<std::string, std::string>> sources() const;
  // Whether writes are to be slowed, so that the successor of a switchover can catch up.
  bool awaits_successor() const { return catch_up_.has_value(); }
  // How many times this node, as the leader, has changed a replica's replication source.
  std::uint64_t source_changes() const { return source_changes_; }

 private:
  using Need = policy::Successors::Need;

  // --- overrides of Consensus's virtual methods, and the steps of settle() ---

  void settle(Instant now) override;
  void on_lead_begins(Instant now, bool by_hand) override;
  Why plan_first_ballot(policy::Names& voters, std::string& forced) const override {
    if (core_.last_now < forced_until_) forced = forced_founder_;
    return policy::plan_founding(core_, pods_, !forced.empty(), voters);
  }
  std::size_t rank_of(const std::string& node) const override {
    return policy::place_rank(core_, node);
  }
  bool should_vote(std::string_view node) const override { return policy::is_to_vote(core_, node); }
  std::string next_successor(Instant now) const override { return successors_.best(now).node; }
  SourceOrder source_of(std::string_view node) const override {
    const TreeOrder given = tree_.order_of(node);
    return {given.version, given.source};
  }
  std::string worded(const Why& reason) const override {
    return advice_.with_safest_advice(reason).text();
  }
  Reasons explain(Instant now, const GroupView& seen) const override {
    return advice_.explain(now, seen, pods_);
  }
  void tree_progress(Instant now);
  void move_progress(Instant now);
  void catch_up_progress(Instant now);
  void abandon_catch_up(Instant now, const std::string& reason);
  void membership_progress(Instant now);

  // --- operators' commands. A string result says why nothing was begun; empty on success. ---

  void on_wish(Instant now, std::string_view from, const Wish& wish);
  void on_result(const WishResult& result);
  std::string why_no_hand_over(Instant now) const;
  std::string begin_hand_over(Instant now, Transfer plan, Need need = Need::kOrdinary);
  void hold_writes_for(Instant now, const Transfer& plan);
  std::string switch_by_hand(Instant now, std::string_view from, const Wish& wish);
  std::string make_way_for_restore(Instant now, const std::string& node);
  void on_hand_over_failed(const std::string& failure) override;
  std::string begin_force(Instant now, const Wish& wish);
  void on_member_wish(Instant now, std::string_view from, const Wish& wish);
  // Advances the operator's change of members. Returns true if other changes of voters must wait.
  bool members_progress(Instant now);
  // Lists a forgotten node that is running as removed again, which tells that node that it is out.
  void keep_out_returned(Instant now);
  void on_loss_wish(Instant now, const Wish& wish);
  void answer_wished(const policy::Objection& said);
  void answer_wish(std::string_view by, WishResult result);

  const policy::Core& core_ = read();
  PodCount pods_;
  policy::Successors successors_{core_};
  policy::Mover mover_{core_, successors_};
  policy::Survey survey_{core_};
  policy::Advice advice_{core_};
  std::optional<policy::Restorer> restorer_;
  std::uint64_t restores_ = 0, source_changes_ = 0;

  // A switchover that waits for a lagging successor to catch up before it pauses writes.
  struct CatchUp {
    Transfer plan;
    Need need;
    Instant since, tell_at;
  };
  std::optional<CatchUp> catch_up_;

  // An operator's command that this leader is carrying out.
  struct Wished {
    Wish wish;
    std::string by;        // the id of the node that asked, which may be this one
    bool written = false;  // the leader has saved the change, and waits for a majority to save it
  };
  std::optional<Wished> wished_;          // the operator's change of members that is under way
  std::optional<Wished> hands_over_for_;  // the command that began the current hand-over, if any
  std::uint64_t loss_wish_ = 0;           // the id of the last command that declared voters lost
  Instant loss_granted_at_{};
  std::string forced_founder_;  // the node that an operator named as a new cluster's first primary
  Instant forced_until_{};

  // The fields below are reset whenever this node becomes the leader.
  TunnelTree tree_{Instant{}};
  policy::VoterChanges voter_changes_;
  // The last kWishesMax answers to commands that change members, each paired with the id of the
  // node that asked. They are kept so that a resent command gets the same answer again.
  std::deque<std::pair<std::string, WishResult>> answered_;
};

}  // namespace azimuth
