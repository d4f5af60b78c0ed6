#include "health/operations/operations.h"

#include <algorithm>
#include <utility>

#include "conf/limits.h"

namespace azimuth {
namespace {

using Ending = OperationResult::Kind;

struct OperationTimes {
  Duration ask_every;
  Duration retry_for;    // a refused request is retried for this long
  Duration patience;     // the operation times out after this long
  bool repeats = false;  // resend without waiting for a reply, as the primary may have changed
};

constexpr Duration kNoTimeLimit{kNever.ms};
// The time limit for moving the primary to another region. Such a move may need ten changes of
// voters and a switchover, all between distant nodes.
constexpr Duration kMovePatience = seconds(60);

OperationTimes times_of(OperationKind kind) {
  switch (kind) {
    // `retry_for` (1.5 s) gives a new member a few lease renewals to report that it is in sync.
    // `patience` (10 s) covers a switchover including its election, and restarts with each request.
    case OperationKind::kSwitchOver:
    case OperationKind::kForce:
      return {milliseconds(50), milliseconds(1500), seconds(10)};
    // `retry_for` (6 s) is long enough for an election. `patience` (12 s) also allows for a
    // switchover and for a replica to catch up.
    case OperationKind::kMemberChange:
    case OperationKind::kRegionMove:
      return {milliseconds(200), seconds(6), seconds(12), true};
    case OperationKind::kScaling:
      return {milliseconds(200), {}, kNoTimeLimit, true};
    case OperationKind::kRestore:
      return {milliseconds(10), seconds(15), kNoTimeLimit};
    // `azimuth leave` gives up when the primary's node has not replied for `retry_for` (5 s).
    case OperationKind::kLeave:
      return {milliseconds(10), seconds(5), seconds(30)};
    case OperationKind::kTakeover:
      break;
  }
  return {{}, {}, seconds(10)};
}

bool names_primary(OperationKind kind) {
  return kind == OperationKind::kSwitchOver || kind == OperationKind::kForce;
}

}  // namespace

std::string conflict_of(OperationKind kind, const UnderWay& under_way) {
  using enum OperationKind;
  const bool changes_group = names_primary(kind) || kind == kMemberChange || kind == kRegionMove;
  if (under_way.dissolved && changes_group) return "the cluster was dissolved";
  if (under_way.takeover && names_primary(kind))
    return "the source is the primary until azimuth takeover";
  if (under_way.leave && kind == kRestore) return "`azimuth leave` is under way";
  if (under_way.switchover && kind == kLeave)
    return "an election or a switchover is under way at " + under_way.node;
  if (under_way.restore && kind == kLeave) return under_way.node + " is restoring a backup";
  return {};
}

// --- the loop ------------------------------------------------------------------------------------

void Operations::add(Instant now, OperationKind kind, Wish wish, Ask ask, Answer answer,
                     std::optional<Duration> retry_for) {
  if (std::cmp_greater_equal(std::ranges::count(pending_, kind, &Pending::kind), kWishesMax)) {
    return answer(OperationResult::refused("too many wait for one already"));
  }
  const OperationTimes times = times_of(kind);
  pending_.push_back({kind, std::move(wish), std::move(ask), std::move(answer), now,
                      now + retry_for.value_or(times.retry_for), now + times.patience});
}

void Operations::ask_due(Instant now, const GroupView& view) {
  for (Pending& each : pending_) {
    if (each.first_leader.empty()) each.first_leader = view.leader;
    if (each.result || now < each.ask_at || now >= each.deadline) continue;
    const OperationTimes times = times_of(each.kind);
    each.ask_at = now + times.ask_every;
    if (each.has_other_leader(view)) continue;
    if (!times.repeats) each.ask_at = kNever;
    if (names_primary(each.kind)) each.deadline = now + times.patience;
    each.epoch = view.epoch;
    std::string obstacle = each.ask(each.wish);
    if (obstacle.empty()) {
      ++each.unanswered;
    } else if (times.repeats) {
      each.obstacle = std::move(obstacle);
    } else {
      each.put_off(now, obstacle);
    }
  }
}

void Operations::on_reply(Instant now, const WishResult& reply) {
  for (Pending& each : pending_) {
    if (each.wish.id == reply.id && !each.result) each.on_reply(now, reply);
  }
}

void Operations::on_view(Instant now, const GroupView& view) {
  for (auto each = pending_.begin(); each != pending_.end();) {
    if (!each->result) each->on_view(now, view);
    if (!each->result && now >= each->deadline) each->time_out(view);
    const Pending& ended = *each;
    if (ended.result && ended.answer) ended.answer(*ended.result);
    each = ended.result ? pending_.erase(each) : std::next(each);
  }
}

void Operations::cancel(std::uint64_t id) {
  for (Pending& each : pending_) {
    if (each.wish.id != id) continue;
    each.answer = nullptr;
    each.result = OperationResult{Ending::kUnknown};
  }
}

void Operations::end(const std::string& why) {
  for (const Pending& each : std::exchange(pending_, {})) {
    if (each.answer) each.answer({Ending::kUnknown, why});
  }
}

bool Operations::has(OperationKind kind) const {
  return std::ranges::count(pending_, kind, &Pending::kind) != 0;
}

Instant Operations::next_wakeup() const {
  Instant next = kNever;
  for (const Pending& each : pending_) next = std::min({next, each.ask_at, each.deadline});
  return next;
}

void Operations::Pending::put_off(Instant now, const std::string& why) {
  if (now >= retry_until) return give_up(why);
  obstacle = why;
  ask_at = earlier_of(ask_at, now + times_of(kind).ask_every);
  if (names_primary(kind)) deadline = kNever;
}

// --- when each kind of operation ends ------------------------------------------------------------

void Operations::Pending::on_reply(Instant now, const WishResult& reply) {
  const bool not_yet = reply.standing == WishStanding::kNotYet;
  if (reply.accepted && not_yet) {
    // The primary reports that the successor is still catching up, so extend the timeouts. This
    // cannot go on for ever, because the primary has its own time limit for the catch-up.
    const OperationTimes times = times_of(kind);
    deadline = later_of(deadline, now + times.patience);
    if (times.repeats) retry_until = later_of(retry_until, now + times.retry_for);
    return;
  }
  switch (kind) {
    case OperationKind::kSwitchOver:
    case OperationKind::kForce:  // on_view() detects success, so only a refusal matters here
      if (!reply.accepted && is_asked()) put_off(now, reply.text);
      return;
    case OperationKind::kMemberChange:
    case OperationKind::kRegionMove:
      return on_member_reply(now, reply);
    case OperationKind::kLeave:  // kTaken means that the primary's node did not reply
      if (reply.standing == WishStanding::kTaken) return put_off(now, obstacle);
      if (!not_yet) break;
      unanswered = 0;
      retry_until = now + times_of(kind).retry_for;
      return put_off(now, reply.text);
    case OperationKind::kScaling:
    case OperationKind::kRestore:
    case OperationKind::kTakeover:
      break;
  }
  const Ending failure = not_yet ? Ending::kUnfinished : Ending::kRefused;
  result = {reply.accepted ? Ending::kDone : failure, reply.text};
}

void Operations::Pending::on_member_reply(Instant now, const WishResult& reply) {
  if (reply.standing == WishStanding::kTaken) return;
  if (reply.standing == WishStanding::kNotYet) {
    if (unanswered < 2) unanswered = 0;
    return put_off(now, reply.text);
  }
  // kAlready means that there was nothing to change. For a region move, that is a success.
  // It is also a success if an earlier request got no reply: that request may have made the change.
  const bool may_be_own = unanswered > 1 || kind == OperationKind::kRegionMove;
  if (reply.standing != WishStanding::kDone &&
      (reply.standing != WishStanding::kAlready || !may_be_own)) {
    result = OperationResult::refused(reply.text);
  } else if (wish.kind == Wish::Kind::kMove || wish.kind == Wish::Kind::kMoveToFewer) {
    // The region move has begun. Now poll the primary with kAwaitMove until the move is complete.
    // Use a new id, because the primary would answer the old id with its stored reply.
    wish = {Wish::Kind::kAwaitMove, (reply.id + 2) | 1, wish.node};
    retry_until = kNever;
    deadline = now + kMovePatience;
    obstacle = "the primary does not answer";
  } else {
    result = OperationResult{};
  }
}

// A switchover without a target is done once any other node leads. Returns true in that case.
bool Operations::Pending::has_other_leader(const GroupView& view) const {
  return kind == OperationKind::kSwitchOver && wish.node.empty() && !first_leader.empty() &&
         !view.leader.empty() && view.leader != first_leader;
}

void Operations::Pending::on_view(Instant now, const GroupView& view) {
  if (!view.leader_ready) return;
  // Keep postponing the deadline of `azimuth takeover` once the cluster has a primary. The
  // remaining step blocks writes at the external Redis that was taken over, and has its own time
  // limit.
  if (kind == OperationKind::kTakeover) deadline = now + times_of(kind).patience;
  if (!names_primary(kind)) return;
  const bool elected = is_asked() && view.epoch > epoch;
  const bool stays = is_asked() && kind == OperationKind::kSwitchOver && !view.handing_over;
  if (has_other_leader(view) || ((elected || stays) && view.leader == wish.node)) {
    result = OperationResult{};
  } else if (elected && wish.node.empty()) {
    put_off(now, "node " + view.leader + " is the primary again");
  } else if (elected) {
    result = OperationResult::refused("node " + view.leader + " has become the primary instead");
  }
}

void Operations::Pending::time_out(const GroupView& view) {
  const auto within = [this](const std::string& why) {
    const std::string limit = " within " + std::to_string(times_of(kind).patience.ms / 1000) + " s";
    return why.empty() ? limit : limit + ": " + why;
  };
  if (names_primary(kind)) {
    result = {Ending::kUnknown, "it was not done" + within(view.why.text())};
  } else if (kind == OperationKind::kTakeover) {
    result = {Ending::kUnfinished, "it has begun, and goes on by itself: " + view.why.text()};
  } else if (kind == OperationKind::kLeave) {
    result = {unanswered > 1 ? Ending::kUnknown : Ending::kUnfinished, obstacle};
  } else if (wish.kind == Wish::Kind::kAwaitMove) {
    result = {Ending::kUnfinished,
              "the move is not complete yet, and goes on by itself: " + obstacle};
  } else {
    give_up((unanswered > 1 ? "no answer" : "it was not done") + within(obstacle));
  }
}

void Operations::Pending::give_up(const std::string& why) {
  result = {kind == OperationKind::kLeave ? Ending::kUnknown : Ending::kRefused, why};
  if (!times_of(kind).repeats || unanswered < 2) return;
  result = {Ending::kUnknown,
            "it is not known whether it was done, azimuth status shows it: " + why};
}

}  // namespace azimuth
