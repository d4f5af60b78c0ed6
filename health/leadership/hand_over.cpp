// Leadership that moves because somebody wishes it: a planned hand-over, and an operator's word.
//
//   draining: writes are held, those in flight end -> standing: fenced, the target offset is read
//   -> the successor has applied it -> demoting: this Redis becomes a replica, so that its offset
//   grows no more -> the successor has applied that too -> a ballot that it wins
#include <algorithm>
#include <tuple>
#include <utility>

#include "conf/limits.h"
#include "health/leadership/choice.h"
#include "health/leadership/leadership_machine.h"

namespace azimuth {
namespace {

// A primary whose disk fails tries to hand over at most this often.
constexpr Duration kLeavesBadDiskEvery = seconds(60);
// One with replica-priority 0 doubles its pause after each attempt, so many times.
constexpr unsigned kGiveWayDoublingsMax = 6;

}  // namespace

// Why `node` cannot take over; empty if it can.
std::string Leadership::Machine::unfit(Instant now, const std::string& node) const {
  const auto found = peers.find(node);
  if (found == peers.end()) return node + " is not known";
  const Peer& known = found->second;
  if (!known.facts.member) return node + " has no Redis";
  if (state.electorate.removes(node)) return node + " was taken out of the cluster";
  const bool must_go =
      leaving || wished || is_outside(settings.node) || !redis.disk_trouble.empty();
  if (known.grant && known.grant->priority_zero && !redis.priority_zero && !must_go)
    return "the Redis of " + node + " has replica-priority 0";
  if (state.electorate.has(node)) return unready(now, node);
  if (!is_outside(node)) return node + " does not vote";
  return node + " does not vote, as the primary region is " + state.electorate.region +
         "; azimuth region move changes that";
}

// Why a member that is known could not take over even with a vote; empty if it could.
std::string Leadership::Machine::unready(Instant now, const std::string& node) const {
  const Peer& known = peers.at(node);
  if (!known.facts.alive) return node + " has left, or does not answer";
  if (!known.grant || now - known.heard > times.lease) return node + " does not answer";
  if (known.grant->leaving) return node + " is about to leave";
  if (known.grant->forgetful) return node + " has lost its state";
  if (std::string unreached = why_unreached(node); !unreached.empty()) return unreached;
  if (!known.grant->in_sync || !known.grant->intact) return node + " is not in sync yet";
  const std::uint64_t due = offset_due_at(node);
  const std::uint64_t behind = due > known.grant->offset ? due - known.grant->offset : 0;
  if (behind > kHandOverLagBytesMax)
    return node + " is " + std::to_string(behind) + " bytes behind";
  return {};
}

std::vector<std::string> Leadership::Machine::too_old_for(const std::string& node) const {
  std::map<std::string, unsigned> formats{{settings.node, copy_format(redis.release)}};
  for (const auto& [name, known] : peers) {
    const bool counts = known.facts.alive && known.grant && !state.electorate.removes(name);
    if (counts && known.grant->has_redis) formats[name] = known.grant->copy_format;
  }
  const unsigned own = formats[node];
  std::vector<std::string> older;
  for (const auto& [name, format] : formats)
    if (!can_copy(own, format)) older.push_back(name);
  return older;
}

std::string Leadership::Machine::why_too_old(const std::vector<std::string>& older,
                                             const std::string& node) {
  return older.empty() ? std::string()
                       : "the Redis of " + listed(older) + " is older than that of " + node +
                             ", and cannot load a full copy of it: upgrade " + listed(older);
}

std::string Leadership::Machine::successor(Instant now, std::string* obstacle, bool inside) const {
  std::string best;
  std::tuple<bool, std::ptrdiff_t, std::ptrdiff_t, std::size_t, std::uint64_t> best_rank;
  const std::string& region = state.electorate.region;
  *obstacle = inside ? "no member is in the region " + region : "no other member votes";
  for (const std::string& node : inside ? members_in(region) : other_voters(state.electorate)) {
    std::string flaw = unfit(now, node);
    const auto found = peers.find(node);
    if (inside && flaw.empty() && found->second.grant->reluctant)
      flaw = node + " has failed to lead, lacks users, or its disk fails";
    if (flaw.empty()) {
      // Who may lead; whom most can reach; whose copies most can load; the most preferred; who is
      // furthest.
      const Grant& its = *found->second.grant;
      const std::tuple rank(!its.priority_zero, -std::ssize(unreached_by(node)),
                            -std::ssize(too_old_for(node)), SIZE_MAX - place_rank(node),
                            its.offset);
      if (best.empty() || rank > best_rank) {
        best = node;
        best_rank = rank;
      }
    } else if (found != peers.end() && found->second.facts.member) {
      *obstacle = std::move(flaw);
    }
  }
  return best;
}

// The successor has gone in the middle of it: where any one will do, the next one goes on from
// where that one was. False: nobody can.
bool Leadership::Machine::next_successor(Instant now) {
  std::string obstacle;
  const std::string next = hand_over->named ? std::string() : successor(now, &obstacle);
  if (next.empty()) return false;
  hand_over->to = next;
  hand_over->next_ask = now;
  if (hand_over->stage != HandOver::Stage::kDraining) hand_over->stage_since = now;
  event("hand_over", "goes on to " + next);
  return true;
}

Outcome Leadership::Machine::begin_hand_over(Instant now, std::string_view to) {
  if (to.size() > kNameBytesMax) return refused("no node has such a name");
  if (in_split()) return refused(std::string(kNotInSplit));
  if (!lead) return refused(not_the_primary());
  if (!leading(now) || !lead->ready) return refused("the primary is not ready yet");
  if (hand_over) return refused("a switchover to " + hand_over->to + " is under way");
  if (is_self(to)) return refused(settings.node + " is the primary already");
  std::string best(to), obstacle;
  if (to.empty())
    best = successor(now, &obstacle);
  else
    obstacle = unfit(now, best);
  if (best.empty() || (!to.empty() && !obstacle.empty())) return refused(obstacle);
  // This one is upgraded next. Others come before it.
  const std::vector<std::string> older = too_old_for(best);
  std::vector<std::string> first = older;
  std::erase(first, settings.node);
  if (!to.empty() && !first.empty())
    return refused(why_too_old(first, best) + " first, or switch over to it");
  hand_over = HandOver{};
  hand_over->named = !to.empty();
  hand_over->to = best;
  hand_over->since = hand_over->stage_since = now;
  event("hand_over", "from " + settings.node + " to " + best +
                         (older.empty() ? "" : "; " + why_too_old(older, best)));
  return Done{};
}

void Leadership::Machine::on_drained(Instant now) {
  if (!hand_over || hand_over->stage != HandOver::Stage::kDraining) return;
  hand_over->stage = HandOver::Stage::kStanding;
  hand_over->stage_since = now;
  hand_over->target = UINT64_MAX;  // not read yet
}

bool Leadership::Machine::has_better_successor(Instant now) const {
  return std::ranges::any_of(other_voters(state.electorate), [&](const std::string& voter) {
    if (!unfit(now, voter).empty()) return false;
    const Grant& its = *peers.at(voter).grant;
    return !its.reluctant && (!its.priority_zero || !redis.disk_trouble.empty());
  });
}

// A primary with replica-priority 0 hands over, unless an operator's procedure is under way.
void Leadership::Machine::give_way(Instant now) {
  if (!redis.priority_zero || !is_free_to_move(now) || now < lead->gives_way_at) return;
  if (is_pledged() || !voters_outside().empty()) return;
  if (!has_better_successor(now) || !begin_hand_over(now, {}).ok()) return;
  lead->gives_way_at = now + Duration{times.patience.ms << lead->gave_way};
  lead->gave_way = std::min(lead->gave_way + 1, kGiveWayDoublingsMax);
  event("preferred", "the Redis of " + settings.node + " has replica-priority 0");
}

void Leadership::Machine::hand_over_progress(Instant now) {
  // Its Redis takes no writes for want of a disk. In a ballot each says that of itself, and those
  // whose disks work go first among equals: so the primary holds one, behind a hand-over that loses
  // nothing. It stays while the others are known to be no better off.
  if (!redis.disk_trouble.empty()) {
    reluctant_until = later_of(reluctant_until, now + times.lease);
    const bool may = lead && lead->ready && !hand_over && !change && has_better_successor(now);
    if (may && now >= last_re_election + kLeavesBadDiskEvery && begin_hand_over(now, {}).ok()) {
      last_re_election = now;
      event("disk_trouble", "the Redis of " + settings.node + ": " + redis.disk_trouble);
    }
  }
  give_way(now);
  if (!hand_over || !lead) return;
  HandOver& plan = *hand_over;
  const Peer* known = &peers[plan.to];
  const bool gone = !known->facts.alive || (known->grant && known->grant->leaving);
  if (gone && plan.stage != HandOver::Stage::kDemoting) {
    if (!next_successor(now)) return abandon_hand_over(now, plan.to + " has left");
    known = &peers[plan.to];
  }
  const Peer& successor = *known;
  if (plan.stage == HandOver::Stage::kDraining) {
    if (now >= plan.since + settings.hold)
      abandon_hand_over(now, "writes in flight did not end in time");
    return;
  }
  if (now >= plan.next_ask) {
    plan.next_ask = now + milliseconds(10);
    send_renew(now, plan.to);
  }
  const bool standing = redis.done == OrderKind::kStand && redis.done_epoch == lead->epoch;
  if (plan.stage == HandOver::Stage::kStanding && standing) plan.target = redis.offset;
  const bool needs_nothing = plan.restores && (standing || !redis.master);
  // A second round trip is needed only if the offset has grown since the first.
  const bool fresh =
      plan.stage == HandOver::Stage::kDemoting || successor.heard >= plan.stage_since;
  // A ping of Redis's own may have gone out in between.
  if (plan.stage == HandOver::Stage::kDemoting && !redis.master)
    plan.target = std::max(plan.target, redis.offset);
  const bool caught_up = defective(Defect::kHandOverWithoutTarget) || needs_nothing ||
                         (successor.grant && fresh && successor.grant->in_sync &&
                          successor.grant->offset >= plan.target);
  if (plan.stage == HandOver::Stage::kStanding) {
    if (caught_up) {
      plan.stage = HandOver::Stage::kDemoting;
      plan.stage_since = now;
      plan.next_ask = now;
    } else if (now >= plan.stage_since + successor.round_trip.deadline(times.ballot, 3)) {
      abandon_hand_over(now, plan.to + " did not catch up in time");
    }
    return;
  }
  if ((!redis.master && caught_up) || gone || now >= plan.stage_since + times.ballot) {
    Ballot asked;
    if (plan.named || redis.disk_trouble.empty()) asked.preferred = plan.to;
    asked.by_hand = plan.by_hand;
    if (plan.restores) asked.forced = plan.to;
    asked.restores = plan.restores;
    start_ballot(now, std::move(asked));
  }
}

// The lease lives, nothing was demoted: on with it.
void Leadership::Machine::abandon_hand_over(Instant now, std::string_view reason) {
  const std::string failure = "to " + hand_over->to + ": " + std::string(reason);
  event("hand_over_failed", failure);
  const bool fenced = hand_over->stage != HandOver::Stage::kDraining;
  if (const std::optional<Wished>& asked = hand_over->asked) {
    answer_wish(asked->by, {asked->wish.id, false, failure.substr(0, kReasonBytesMax),
                            WishStanding::kRefused});
  }
  wished = std::move(hand_over->wished);
  hand_over.reset();
  if (wished) answer_wished(WishStanding::kRefused, "the switchover failed, " + failure);
  if (!fenced) return;
  lead->ready = false;
  lead->promote_by = now + times.promotion;
}

Outcome Leadership::Machine::begin_force(Instant now, const Wish& wish) {
  const std::string& node = wish.node;
  if (!view.leader.empty() && !in_split()) {
    return refused(view.leader + " is the primary of epoch " + std::to_string(view.epoch) +
                   "; AZIMUTH SWITCHOVER moves it");
  }
  if (state.electorate.removes(node)) {
    return refused(std::string(node) +
                   " was taken out of the cluster; it takes azimuth member add " +
                   std::string(node) + ", and a primary, to let it in again");
  }
  if (removed()) return refused(taken_out());
  const auto found = peers.find(node);
  const bool has_redis =
      is_self(node) ? settings.has_redis : found != peers.end() && found->second.facts.member;
  if (!has_redis) return refused(std::string(node) + " is no member that is known here");
  if (!in_group()) {
    std::string first = settings.has_redis && settings.wants_vote ? settings.node : "";
    for (const auto& [other, known] : peers) {
      if (known.facts.alive && known.facts.has_state)
        return refused("this node is not in the cluster yet: ask " + other);
      const bool could = known.facts.alive && known.facts.member && known.facts.wants_vote;
      if (could && (first.empty() || other < first)) first = other;
    }
    if (is_self(first)) {
      bootstrap_forced = node;
      bootstrap_forced_until = now + times.patience;
    } else {
      send(first, wish);
    }
    next_bootstrap = now;
    return Done{};
  }
  if (!alive(node)) return refused(std::string(node) + " does not answer");
  std::vector<std::string> missing;
  for (const std::string& voter : state.electorate.voters)
    if (!alive(voter)) missing.push_back(voter);
  if (state.electorate.voters.size() - missing.size() < state.electorate.majority()) {
    return refused("an election by force too needs a majority of the voters, and " +
                   listed(missing) + " cannot be reached");
  }
  if (const Duration wait = busy(now, settings.node, state.accepted); wait.ms > 0)
    return refused("a lease may still live for " + std::to_string(wait.ms) + " ms: try again then");
  Ballot asked;
  asked.forced = node;
  start_ballot(now, std::move(asked));
  return Done{};
}

// Sends a switchover to the leader, if this node follows one.
bool Leadership::Machine::passes_on(const Wish& wish) {
  if (lead || view.leader.empty() || in_split() || wish.node.size() > kNameBytesMax) return false;
  send(view.leader, wish);
  return true;
}

// To a node that took this one for the primary.
std::string Leadership::Machine::not_the_primary() const {
  return view.leader.empty() ? "there is no primary: " + view.why
                             : settings.node + " is not the primary any more: try again";
}

void Leadership::Machine::on_wish(Instant now, std::string_view from, const Wish& wish) {
  if (wish.kind == Wish::Kind::kRemove || wish.kind == Wish::Kind::kAdd || wish.is_about_region())
    return on_member_wish(now, from, wish);
  WishResult result;
  result.id = wish.id;
  // Passed on once only, so that a wish does not wander.
  const bool mine = wish.kind == Wish::Kind::kForce || lead.has_value() || is_self(from);
  const bool is_repeated = hand_over && hand_over->asked && hand_over->asked->by == from &&
                           hand_over->asked->wish == wish;
  Outcome outcome = Done{};
  if (!mine)
    outcome = refused(not_the_primary());
  else if (wish.kind == Wish::Kind::kForce)
    outcome = begin_force(now, wish);
  else if (wish.kind == Wish::Kind::kRestore)
    outcome = make_way_for_restore(now, std::string(from));
  else if (!is_repeated)
    outcome = switch_by_hand(now, wish.node);
  if (outcome.ok() && hand_over && wish.kind == Wish::Kind::kSwitchOver)
    hand_over->asked = Wished{wish, std::string(from), false};
  result.accepted = outcome.ok();
  if (!outcome) result.text = outcome.error().message;
  answer_wish(from, std::move(result));
}

}  // namespace azimuth
