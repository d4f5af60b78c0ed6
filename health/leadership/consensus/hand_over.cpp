// A hand-over (a switchover) goes through three stages, after which a ballot elects the successor:
//
//   Stage::kDraining: new writes are held, and the writes in flight end
//   Stage::kStanding: Redis is fenced (refuses writes), and the successor catches up with it
//   Stage::kDemoting: Redis becomes a replica to freeze its offset; the successor catches up again
#include <algorithm>

#include "conf/limits.h"
#include "health/leadership/consensus/consensus.h"

namespace azimuth {

void Consensus::transfer(Instant now, const Transfer& plan) {
  if (!leads_undisturbed(now)) return;
  hand_over = HandOver{plan, Stage::kDraining, now};
  // New writes are paused from now on, and may wait for at most `settings.hold`. That time must
  // cover the election too, so the requests that are already running get only two fifths of
  // `settings.hold`.
  hand_over->work_until =
      now + std::min(milliseconds(kOpenWorkMsMax), Duration{settings.hold.ms * 2 / 5});
}

// Steps down and stays out of elections for about three lease lengths, so that another node wins.
void Consensus::stand_aside(Instant now, std::string_view reason) {
  if (lead) resignation = {lead->epoch, std::string(reason)};
  end_lead(now, reason);
  aside_until_ = now + times.grant + times.lease + times.lease;
}

// Keeps an impaired follower out of the election after its impaired leader has stepped down
// (stand_aside()). The follower infers that step when the leader is alive but no longer renews its
// lease. The follower may hold more data than the healthy members. If the follower took part, it
// would win, and the new primary would be impaired too.
void Consensus::stand_aside_with_leader(Instant now) {
  if (is_self(state.leader)) return;
  const PeerFacts& leader = known_of(state.leader).facts;
  if (!impaired || !leader.impaired || !leader.alive)
    // Take part in elections as usual. Even an impaired follower takes part if the leader is dead.
    // A dead leader cannot pass its last writes to the new primary later, so this node's copy of
    // them must count.
    aside_until_ = kLongAgo;
  else if (now >= held_until_ - times.renew)
    aside_until_ = later_of(aside_until_, held_until_ + times.lease + times.lease);
}

void Consensus::on_drained(Instant now) {
  if (hand_over && hand_over->stage == Stage::kDraining) {
    hand_over->stage = Stage::kStanding;
    hand_over->stage_since = now;
    hand_over->target = UINT64_MAX;  // Redis's offset has not been read yet
  }
  settle(now);
}

// Enforces the time limit on the clients' running requests. If one is still running at the limit,
// the hand-over is abandoned, unless the primary has to move.
void Consensus::drain_progress(Instant now) {
  HandOver& plan = *hand_over;
  if (now >= plan.stage_since + settings.hold)
    return abandon_hand_over(now, "writes in flight did not end in time");
  if (!plan.awaits_work || now < earlier_of(plan.work_until, work_deadline)) return;
  const bool must_move =
      plan.urgent || plan.restores || leaving || impaired || !redis.disk_trouble.empty();
  plan.awaits_work = false;
  if (plan.busy_client.empty()) return;
  const std::string reason = "the requests of " + plan.busy_client + " did not end in time";
  if (!must_move) return abandon_hand_over(now, reason);
  event("hand_over", "goes on, although " + reason, LogLevel::kWarn);
}

void Consensus::hand_over_progress(Instant now) {
  // A Redis with a failing disk refuses writes, so this node asks not to be elected meanwhile.
  if (!redis.disk_trouble.empty()) reluctant_until_ = later_of(reluctant_until_, now + times.lease);
  stand_aside_with_leader(now);
  if (!hand_over || !lead) return;
  HandOver& plan = *hand_over;
  const Peer& chosen = peers[plan.to];
  const bool gone = !chosen.facts.alive || (chosen.grant && chosen.grant->leaving);
  if (gone && plan.stage != Stage::kDemoting) {
    const std::string next = plan.named ? std::string() : next_successor(now);
    if (next.empty()) return abandon_hand_over(now, plan.to + " has left");
    plan.to = next;
    plan.next_ask = now;
    if (plan.stage != Stage::kDraining) plan.stage_since = now;
    event("hand_over", "goes on to " + next);
  }
  const Peer& successor = peers[plan.to];
  if (plan.stage == Stage::kDraining) return drain_progress(now);
  if (now >= plan.next_ask) {
    plan.next_ask = now + milliseconds(10);
    send_renew(now, plan.to);
  }
  const bool standing = redis.done == OrderKind::kStand && redis.done_epoch == lead->epoch;
  if (plan.stage == Stage::kStanding && standing) plan.target = redis.offset;
  const bool needs_nothing = plan.restores && (standing || !redis.master);
  // The successor reports its offset in each answer to a lease renewal (a Grant), and an old report
  // may no longer be true. So stage kStanding accepts only the answer to a renewal that was sent
  // during that stage.
  const bool fresh = plan.stage == Stage::kDemoting || successor.heard >= plan.stage_since;
  // Once Redis is a replica, its offset is final, so raise the target to that offset. The offset
  // may have grown since kStanding, because even a fenced primary sends pings to its replicas.
  if (plan.stage == Stage::kDemoting && !redis.master)
    plan.target = std::max(plan.target, redis.offset);
  const bool caught_up = defective(Defect::kHandOverWithoutTarget) || needs_nothing ||
                         (successor.grant && fresh && successor.grant->in_sync &&
                          successor.grant->offset >= plan.target);
  if (plan.stage == Stage::kStanding) {
    if (caught_up) {
      plan.stage = Stage::kDemoting;
      plan.stage_since = plan.next_ask = now;
    } else if (now >= plan.stage_since + successor.round_trip.deadline(times.ballot, 3)) {
      abandon_hand_over(now, plan.to + " did not catch up in time");
    }
  } else if ((!redis.master && caught_up) || gone || now >= plan.stage_since + times.ballot) {
    BallotPlan asked{.by_hand = plan.by_hand, .restores = plan.restores};
    if (plan.named || redis.disk_trouble.empty()) asked.preferred = plan.to;
    if (plan.restores) asked.forced = plan.to;
    if (!plan.restores && !redis.master) {
      asked.handed_over = {lead->epoch, plan.target};
      asked.lossless_from = lead->lossless_from != 0 ? lead->lossless_from : lead->epoch;
    }
    resignation = {.epoch = lead->epoch, .cause = plan.cause, .hands_over = true, .stops = leaving};
    start_ballot(now, asked);
  }
}

// Whether the switchover has lost no write. That is so if the ballot's winner has reached the old
// primary's final position, and no voter has followed another leader since.
bool Consensus::winner_lacks_nothing() const {
  const Position end = ballot_->handed_over;
  const auto followed_nobody_else = [&](const auto& one) {
    return one.second.accepted <= end.epoch;
  };
  const Promise& winner = ballot_->promises.at(ballot_->winner);
  const Fork* const fork = fork_of(end.epoch);
  // If the epoch had no writes, the winner's position may still name the previous epoch.
  const bool same_history = winner.position.epoch == end.epoch ||
                            (fork != nullptr && winner.position.offset == fork->begin);
  return winner.known && same_history && winner.position.offset >= end.offset &&
         std::ranges::all_of(ballot_->promises, followed_nobody_else);
}

// Cancels the hand-over. This node goes on leading, and its Redis stays the primary.
void Consensus::abandon_hand_over(Instant now, std::string_view reason) {
  const std::string failure = "to " + hand_over->to + ": " + std::string(reason);
  event("hand_over_failed", failure);
  if (hand_over->stage != Stage::kDraining) {
    lead->ready = false;
    lead->promote_by = now + times.promotion;
  }
  hand_over.reset();
  on_hand_over_failed(failure);
}

}  // namespace azimuth
