// Operators' requests ("wishes"): they go to this node's leadership or, on a sidecar, to the
// leader.
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/group/group.h"

namespace azimuth {

void Group::switch_over(const std::string& to, Wishes::Answer answer, Duration within) {
  if (!to.empty() && published_.leader == to) return answer(to + " is the primary already");
  ask(Wish::Kind::kSwitchOver, to, std::move(answer), within);
}

void Group::force(const std::string& node, Wishes::Answer answer) {
  ask(Wish::Kind::kForce, node, std::move(answer));
}

void Group::change_members(Wish::Kind kind, const std::string& node, MemberWishes::Answer answer) {
  const Instant now = clock_now();
  member_wishes_.add(now, {kind, random() | 1, node}, std::move(answer));
  offer_wishes(now);
  turns_.run();
}

void Group::ask(Wish::Kind kind, const std::string& node, Wishes::Answer answer, Duration within) {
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
