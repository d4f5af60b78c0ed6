// The inside of Leadership, which wires Consensus to the policies. Only Machine can give Consensus
// a command. Pure; private to leadership.cpp and wishes.cpp.
#pragma once

#include "health/leadership/consensus/consensus.h"
#include "health/leadership/leadership.h"
#include "health/leadership/policies.h"

namespace azimuth {
namespace policy {

struct Policies final : Advisor {
  explicit Policies(const Core& read) : core(read) {}

  std::size_t rank_of(const std::string& node) const override { return place_rank(core, node); }
  std::size_t unreached_count(const std::string& node) const override {
    return successors.unreached_by(node).size();
  }
  bool should_vote(std::string_view node) const override { return is_to_vote(core, node); }
  std::string next_successor(Instant now) const override { return successors.best(now).node; }
  SourceOrder source_of(std::string_view node) const override {
    const TreeOrder order = tree.order_of(node);
    return {order.version, order.source};
  }
  std::string worded(const Why& why) const override { return advice.worded(why); }
  std::string explain(Instant now, const GroupView& seen) const override {
    return advice.explain(now, seen, pods);
  }
  void on_elected(Instant now, bool by_hand) override {
    tree = new_tree(core, now);
    voter_changes = {};
    answered.clear();
    if (by_hand) mover.placement.pin();
  }

  const Core& core;
  PodCount pods;
  Successors successors{core};
  Mover mover{core, successors};
  Founding founding{core};
  Survey survey{core};
  Advice advice{core};
  std::optional<Restorer> restorer;
  // The rest is of the last epoch that this node has led.
  TunnelTree tree{Instant{}};
  VoterChanges voter_changes;
  // The last kWishesMax answers about members, with the nodes that asked and may ask again.
  std::deque<std::pair<std::string, WishResult>> answered;
};

}  // namespace policy

struct Leadership::Machine {
  Machine(LeadershipSettings given, GroupState saved, std::uint64_t boot, Instant now)
      : settings(std::move(given)), consensus(settings, std::move(saved), boot, now) {}

  LeadershipSettings settings;
  Consensus consensus;
  const ConsensusState& core = consensus.read();
  policy::Policies policies{core};

  // A wish that this leader has taken on.
  struct Wished {
    Wish wish;
    std::string by;        // the node that passed the wish on, or this one
    bool written = false;  // the electorate has the change, and a majority is still to save it
  };
  std::optional<Wished> wished;          // a change of members
  std::optional<Wished> hands_over_for;  // the wish behind the last hand-over, if there was one
  std::uint64_t loss_wish = 0;           // the id of the wish that began this era
  Instant loss_granted_at{};
  std::vector<WishResult> results;
  std::uint64_t next_wish = 0, source_changes = 0;

  // A string result says why nothing was begun. Empty: it was begun.

  // --- leadership.cpp ---

  void settle(Instant now);
  void send_all(policy::Sends sends);
  void tree_progress(Instant now);
  void move_progress(Instant now);
  void membership_progress(Instant now);
  std::string begin_hand_over(Instant now, Transfer plan,
                              policy::Successors::Need need = policy::Successors::Need::kOrdinary);

  // --- wishes.cpp ---

  bool passes_on(const Wish& wish);
  void on_wish(Instant now, std::string_view from, const Wish& wish);
  void on_result(const WishResult& result);
  std::string switch_by_hand(Instant now, std::string_view from, const Wish& wish);
  std::string make_way_for_restore(Instant now, const std::string& node);
  void on_hand_over_failed(const std::string& failure);
  std::string begin_force(Instant now, const Wish& wish);
  void on_member_wish(Instant now, std::string_view from, const Wish& wish);
  bool members_progress(Instant now);  // true while the wish leaves no room for other changes
  void on_loss_wish(Instant now, const Wish& wish);
  void answer_wished(WishStanding standing, const std::string& text);
  void answer_wish(std::string_view by, WishResult result);
};

}  // namespace azimuth
