// A leader gives up its lease on purpose. The stages of a planned hand-over:
//
//   draining: writes are held, those in flight end -> standing: fenced, the target offset is read
//   -> the successor has applied it -> demoting: this Redis becomes a replica, so that its offset
//   grows no more -> the successor has applied that too -> a ballot that it wins
#include <algorithm>
#include <utility>

#include "health/leadership/consensus/consensus.h"

namespace azimuth {

void Consensus::transfer(Instant now, const Transfer& plan) {
  if (leads_undisturbed(now)) hand_over = HandOver{plan, HandOver::Stage::kDraining, now, now};
}

// The rest outlasts the others' grants, and leaves them two leases for their election.
void Consensus::stand_aside(Instant now, std::string_view reason) {
  end_lead(now, reason);
  resting_until = now + times.grant + times.lease + times.lease;
}

void Consensus::on_drained(Instant now) {
  if (!hand_over || hand_over->stage != HandOver::Stage::kDraining) return;
  hand_over->stage = HandOver::Stage::kStanding;
  hand_over->stage_since = now;
  hand_over->target = UINT64_MAX;  // not read yet
}

// Replaces a successor that has gone, unless it was named. False: the hand-over cannot go on.
bool Consensus::next_successor(Instant now) {
  const std::string next = hand_over->named ? std::string() : advisor_->next_successor(now);
  if (next.empty()) return false;
  hand_over->to = next;
  hand_over->next_ask = now;
  if (hand_over->stage != HandOver::Stage::kDraining) hand_over->stage_since = now;
  event("hand_over", "goes on to " + next);
  return true;
}

std::string Consensus::hand_over_progress(Instant now) {
  // A Redis whose disk fails takes no writes, so it comes last among equals in a ballot.
  if (!redis.disk_trouble.empty()) reluctant_until_ = later_of(reluctant_until_, now + times.lease);
  if (!hand_over || !lead) return {};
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
      return abandon_hand_over(now, "writes in flight did not end in time");
    return {};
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
      return abandon_hand_over(now, plan.to + " did not catch up in time");
    }
    return {};
  }
  if ((!redis.master && caught_up) || gone || now >= plan.stage_since + times.ballot) {
    Ballot asked;
    if (plan.named || redis.disk_trouble.empty()) asked.preferred = plan.to;
    asked.by_hand = plan.by_hand;
    if (plan.restores) asked.forced = plan.to;
    asked.restores = plan.restores;
    start_ballot(now, std::move(asked));
  }
  return {};
}

// The lease still lives and Redis has not been demoted, so this node simply goes on leading.
std::string Consensus::abandon_hand_over(Instant now, std::string_view reason) {
  std::string failure = "to " + hand_over->to + ": " + std::string(reason);
  event("hand_over_failed", failure);
  if (hand_over->stage != HandOver::Stage::kDraining) {
    lead->ready = false;
    lead->promote_by = now + times.promotion;
  }
  hand_over.reset();
  return failure;
}

}  // namespace azimuth
