// Operators' requests ("wishes"): they go to this node's leadership or, on a sidecar, to the
// leader.
#include <algorithm>
#include <tuple>
#include <utility>

#include "conf/split_epoch.h"
#include "proxy/base/clock.h"
#include "proxy/group/group.h"

namespace azimuth {

void Group::switch_over(const std::string& to, Wishes::Answer answer, Duration within) {
  ask(Wish::Kind::kSwitchOver, to.empty() ? to : member_at(to), std::move(answer), within);
}

// The member that a switchover to a zone or a region means: the primary if it is there, else the
// best one that is. A node's name, or an unknown one, is returned as it is.
std::string Group::member_at(const std::string& place) const {
  std::vector<const NodeRecord*> nodes = gossip_.nodes();
  nodes.push_back(&gossip_.self());
  std::erase_if(nodes, [](const NodeRecord* each) { return !each->member; });
  if (std::ranges::find(nodes, place, &NodeRecord::id) != nodes.end()) return place;
  std::erase_if(
      nodes, [&](const NodeRecord* each) { return each->zone != place && each->region != place; });
  const auto best = std::ranges::min_element(nodes, {}, [this](const NodeRecord* each) {
    return std::tuple(each->id != published_.leader, each->status != NodeStatus::kAlive,
                      !each->wants_vote, !each->readable, leadership_.unreached_by(each->id).size(),
                      leadership_.preference().rank(each->id, each->zone, each->region), each->id);
  });
  return best == nodes.end() ? place : (*best)->id;
}

bool Group::has_successor() const {
  if (is_split_epoch(published_.epoch)) return false;
  const std::vector<const NodeRecord*> others = gossip_.nodes();
  const Electorate& electorate = leadership_.state().electorate;
  return std::any_of(others.begin(), others.end(), [&](const NodeRecord* each) {
    return each->member && each->wants_vote && !electorate.removes(each->id) && each->lives();
  });
}

void Group::set_preference(const ClusterSettings& cluster) {
  leadership_.set_preference(clock_now(), {cluster.prefer, milliseconds(cluster.prefer_after_ms)});
}

void Group::force(const std::string& node, Wishes::Answer answer) {
  ask(Wish::Kind::kForce, node, std::move(answer));
}

void Group::change_members(Wish::Kind kind, const std::string& node, MemberWishes::Answer answer) {
  const Instant now = clock_now();
  const Wish wish{kind, random() | 1, node};
  if (wish.gives_up_voters() && is_sidecar())
    return answer("this node is a sidecar: ask a member that has survived");
  // An older primary would not even answer.
  const NodeRecord* const primary = gossip_.find(published_.leader);
  if (wish.is_about_region() && primary != nullptr && !primary->knows_regions) {
    return answer("the primary " + primary->id +
                  " runs an older azimuth: upgrade all members first");
  }
  member_wishes_.add(now, wish, std::move(answer));
  offer_wishes(now);
  turns_.run();
}

void Group::take_over(const TakeoverTerms& terms, Wishes::Answer answer) {
  if (!has_say()) return answer(participation_.why_no_say());
  takeover_.take_over(clock_now(), terms, std::move(answer));
  topology_stale_ = true;
  turns_.run();
}

Outcome Group::begin_restore() {
  if (!has_say()) return system_fault(participation_.why_no_say());
  if (is_pledged()) return system_fault("`azimuth leave` is under way");
  Outcome begun = leadership_.begin_restore(clock_now());
  turns_.run();
  return begun;
}

void Group::commit_restore(const std::string& replid) {
  leadership_.commit_restore(clock_now(), replid);
  turns_.run();
}

void Group::end_restore() {
  leadership_.end_restore(clock_now());
  turns_.run();
}

RestoreProgress Group::restore_progress() const {
  RestoreProgress progress = leadership_.restore_progress(clock_now());
  // Redis is given no file before GroupState::restoring is on the disk.
  if (progress.stage != RestoreProgress::Stage::kFenced || has_say()) return progress;
  return {RestoreProgress::Stage::kFailed, participation_.why_no_say()};
}

void Group::ask(Wish::Kind kind, const std::string& node, Wishes::Answer answer, Duration within) {
  if (topology_->source) return answer("the source is the primary until azimuth takeover");
  const Instant now = clock_now();
  wishes_.add(now, kind, node, std::move(answer), within);
  offer_wishes(now);
  turns_.run();
}

void Group::offer_wishes(Instant now) {
  wishes_.offer(now, published_, [&](Wish::Kind kind, const std::string& node) {
    if (!has_say()) return participation_.why_no_say();
    Outcome taken = is_sidecar()                      ? pass_on({kind, random(), node})
                    : kind == Wish::Kind::kSwitchOver ? leadership_.switch_over(now, node)
                                                      : leadership_.force(now, node);
    return taken.ok() ? std::string() : taken.error().message;
  });
  member_wishes_.offer(now, [&](const Wish& wish) {
    if (!has_say()) return participation_.why_no_say();
    Outcome taken = Done{};
    if (is_sidecar())
      taken = pass_on(wish);
    else
      leadership_.change_members(now, wish.kind, wish.node, wish.id);
    return taken.ok() ? std::string() : taken.error().message;
  });
}

// A sidecar takes no part in leadership, so it forwards the wish to the leader or, if there is
// none, to any live voter.
Outcome Group::pass_on(const Wish& wish) {
  std::string whom = published_.leader;
  for (const NodeRecord* each : gossip_.nodes()) {
    if (!whom.empty()) break;
    if (each->wants_vote && each->status == NodeStatus::kAlive) whom = each->id;
  }
  if (whom.empty()) {
    return make_error(ErrorCode::kUnavailable, Fault::kPeer, "no node that votes answers");
  }
  messenger_.send(whom, wish);
  return Done{};
}

}  // namespace azimuth
