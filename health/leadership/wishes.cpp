// Operators' wishes: the policies judge them, Consensus carries them out, and the node that asked
// gets the answer. That node repeats a change of members until it is answered, so the leader
// remembers no more than its last answers.
#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "health/leadership/leadership_machine.h"

namespace azimuth {
namespace {

bool has_bad_name(const Wish& wish) {
  const bool may_be_empty =
      wish.kind == Wish::Kind::kSwitchOver || wish.kind == Wish::Kind::kResetRegion;
  return wish.node.size() > kNameBytesMax || (wish.node.empty() && !may_be_empty);
}

}  // namespace

// Sends this node's own wish to the leader. False: the wish is to be answered here.
bool Leadership::Machine::passes_on(const Wish& wish) {
  if (core.lead || core.view.leader.empty() || has_bad_name(wish) ||
      wish.kind == Wish::Kind::kForce || (wish.kind == Wish::Kind::kSwitchOver && core.in_split()))
    return false;
  consensus.send(core.view.leader, wish);
  return true;
}

void Leadership::Machine::on_wish(Instant now, std::string_view from, const Wish& wish) {
  if (wish.kind == Wish::Kind::kRemove || wish.kind == Wish::Kind::kAdd || wish.is_about_region())
    return on_member_wish(now, from, wish);
  std::string why;
  if (wish.kind == Wish::Kind::kForce)
    why = begin_force(now, wish);
  else if (!core.lead && !core.is_self(from))
    why = policy::not_the_primary(core);  // a wish is passed on once only, so that it cannot wander
  else if (wish.kind == Wish::Kind::kRestore)
    why = make_way_for_restore(now, std::string(from));
  else
    why = switch_by_hand(now, from, wish);
  answer_wish(from, {wish.id, why.empty(), why});
}

void Leadership::Machine::on_result(const WishResult& result) {
  if (result.standing == WishStanding::kTaken) {
    if (policies.restorer && policies.restorer->on_answer(result)) return;
    consensus.event(result.accepted ? "wish_accepted" : "wish_refused", result.text);
  }
  results.push_back(result);
}

void Leadership::Machine::answer_wish(std::string_view by, WishResult result) {
  if (core.is_self(by))
    results.push_back(std::move(result));
  else
    consensus.send(by, std::move(result));
}

// --- the primary ---------------------------------------------------------------------------------

std::string Leadership::Machine::switch_by_hand(Instant now, std::string_view from,
                                                const Wish& wish) {
  if (core.hand_over && hands_over_for && hands_over_for->by == from &&
      hands_over_for->wish == wish)
    return {};
  if (core.is_self(wish.node) && core.leading(now) && core.lead->ready && !core.hand_over) {
    policies.mover.placement.pin();
    return {};
  }
  // A primary that shuts down hands over the same way, but nobody has chosen its successor.
  std::string why =
      begin_hand_over(now, {.to = wish.node, .by_hand = !core.leaving || !wish.node.empty()});
  if (why.empty()) hands_over_for = Wished{wish, std::string(from)};
  return why;
}

// This is a planned hand-over, except that the successor has nothing to catch up.
std::string Leadership::Machine::make_way_for_restore(Instant now, const std::string& node) {
  if (core.hand_over && core.hand_over->restores && core.hand_over->to == node) return {};
  if (std::string why = policy::why_not_make_way(core, now, node); !why.empty()) return why;
  consensus.transfer(now, {.to = node, .named = true, .restores = true});
  hands_over_for.reset();
  consensus.event("hand_over",
                  "from " + settings.node + " to " + node + ", which has loaded a backup");
  return {};
}

void Leadership::Machine::on_hand_over_failed(const std::string& failure) {
  wished = std::exchange(hands_over_for, std::nullopt);
  if (!wished) return;
  if (wished->wish.kind == Wish::Kind::kRemove)
    return answer_wished(WishStanding::kRefused, "the switchover failed, " + failure);
  answer_wish(wished->by,
              {wished->wish.id, false, failure.substr(0, kReasonBytesMax), WishStanding::kRefused});
  wished.reset();
}

std::string Leadership::Machine::begin_force(Instant now, const Wish& wish) {
  if (std::string why = policy::why_no_force(core, policies.pods, wish.node); !why.empty())
    return why;
  if (!core.in_group()) {
    const std::string coordinator = policies.founding.coordinator();
    if (core.is_self(coordinator))
      policies.founding.force(now, wish.node);
    else
      consensus.send(coordinator, wish);
  }
  const Duration wait = consensus.force(now, wish.node);
  return wait.ms > 0 ? policy::why_busy(core, wait) : "";
}

// --- the members ---------------------------------------------------------------------------------

void Leadership::Machine::on_member_wish(Instant now, std::string_view from, const Wish& wish) {
  const auto answer = [&](WishStanding standing, std::string text) {
    answer_wish(from, {wish.id, standing == WishStanding::kDone, std::move(text), standing});
  };
  const auto put_off = [&](std::string text) { answer(WishStanding::kNotYet, std::move(text)); };
  if (core.is_self(from) && has_bad_name(wish)) {
    return answer(WishStanding::kRefused,
                  wish.is_about_region() ? "no region has such a name" : "no node has such a name");
  }
  for (const auto& [by, past] : policies.answered)
    if (by == from && past.id == wish.id) return answer_wish(from, past);
  if (wished && wished->by == from && wished->wish.id == wish.id) return;
  if (!core.lead) return put_off(policy::not_the_primary(core));
  if (core.in_split()) return answer(WishStanding::kRefused, std::string(policy::kNotInSplit));
  if (wish.kind == Wish::Kind::kAwaitMove && core.leading(now) && core.lead->ready) {
    const policy::Objection left = policy::move_standing(core, policies.successors, now, wish.node);
    return answer(left.standing, left.why.substr(0, kReasonBytesMax));
  }
  if (std::string busy = policy::why_no_hand_over(core, now); !busy.empty())
    return put_off(std::move(busy));
  if (wished) return put_off("the members are being changed: " + wished->wish.node);
  if (!core.committed())
    return put_off("a majority does not know of the last change of voters yet");
  const policy::Objection flaw =
      policy::objection_to(core, policies.successors, policies.pods, now, wish);
  if (flaw.standing == WishStanding::kNotYet) return put_off(flaw.why);
  wished = Wished{wish, std::string(from)};
  if (!flaw.why.empty()) return answer_wished(flaw.standing, flaw.why);
  consensus.withdraw_change();
  if (wish.kind != Wish::Kind::kRemove || !core.is_self(wish.node)) return;
  // A primary cannot take itself out. It hands over, and the wish is then repeated to its
  // successor.
  if (const std::string why = begin_hand_over(now, {}, policy::Successors::Need::kMustGo);
      !why.empty()) {
    return answer_wished(
        WishStanding::kRefused,
        settings.node + " is the primary, and no other can take over from it: " + why);
  }
  hands_over_for = std::exchange(wished, std::nullopt);
}

bool Leadership::Machine::members_progress(Instant now) {
  if (!wished) return false;
  if (!wished->written) {
    if (!core.may_propose()) return true;
    policy::Objection flaw =
        policy::objection_to(core, policies.successors, policies.pods, now, wished->wish);
    if (flaw.why.empty() && core.change && now >= core.change->since + core.times.patience) {
      flaw = policy::refusal("without " + wished->wish.node +
                             " too few Redises have what was written up to now: try again when all "
                             "members are in sync");
    }
    if (!flaw.why.empty()) {
      consensus.withdraw_change();
      if (flaw.standing != WishStanding::kNotYet) answer_wished(flaw.standing, flaw.why);
      wished.reset();
      return false;
    }
    if (!core.change) consensus.propose(now, policy::electorate_by(core, wished->wish));
    wished->written = consensus.complete_change(now);
    if (!wished->written) return true;
  }
  const bool early =
      defective(Defect::kRemovalAnsweredEarly) || defective(Defect::kTwoVotersAtOnce);
  if (core.committed() || early) answer_wished(WishStanding::kDone, {});
  return true;
}

void Leadership::Machine::answer_wished(WishStanding standing, const std::string& text) {
  const Wished done = *std::exchange(wished, std::nullopt);
  WishResult result{done.wish.id, standing == WishStanding::kDone, text.substr(0, kReasonBytesMax),
                    standing};
  auto& answered = policies.answered;
  if (done.wish.is_about_region()) {
    if (result.accepted)
      consensus.event("primary_region", done.wish.node.empty() ? "none" : done.wish.node);
  } else if (result.accepted) {
    consensus.event(done.wish.kind == Wish::Kind::kAdd ? "member_added" : "member_removed",
                    done.wish.node);
  } else if (std::ranges::none_of(answered, [&](auto& past) { return past.second.text == text; })) {
    consensus.event("member_change_refused", done.wish.node + ": " + text);
  }
  if (answered.size() >= kWishesMax) answered.pop_front();
  answered.emplace_back(done.by, result);
  answer_wish(done.by, std::move(result));
}

// The wish is repeated under one id until it has a final answer. A Probe changes nothing, so a wish
// that is refused or not confirmed leaves no trace.
void Leadership::Machine::on_loss_wish(Instant now, const Wish& wish) {
  const auto answer = [&](const policy::Objection& said) {
    results.push_back({wish.id, said.standing == WishStanding::kDone, said.why, said.standing});
  };
  if (loss_wish == wish.id) {
    if (core.view.leader_ready && era_of(core.view.epoch) == core.era())
      return answer({WishStanding::kDone});
    if (now < loss_granted_at + core.times.patience) return;
    return answer(policy::refusal("the voters are now " + listed(core.state.electorate.voters) +
                                  ", and have no primary yet: " + core.view.why));
  }
  policy::NodeSet lost;
  policy::Objection flaw = policy::find_lost(core, policies.pods, wish.node, lost);
  if (!flaw.why.empty()) return answer(flaw);
  policies.survey.on_asked(now, consensus.probe_all(now));
  flaw = policies.survey.objection_to_loss(now, lost);
  if (!flaw.why.empty()) return answer(flaw);
  Electorate next;
  std::string outlook;
  flaw = policies.survey.choose_survivors(now, lost, next, outlook);
  if (!flaw.why.empty()) return answer(flaw);
  if (wish.kind != Wish::Kind::kLoseConfirmed)
    return answer(policy::refusal(std::string(kNotConfirmed) + outlook));
  consensus.event("voters_lost", listed({lost.begin(), lost.end()}) + ". " + outlook);
  loss_wish = wish.id;
  loss_granted_at = now;
  consensus.enter_era(now, next);
}

}  // namespace azimuth
