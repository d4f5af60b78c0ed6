// What others say of this node: refuting what is wrong, and telling a former life of ours, whose
// record still goes around, from another node that has our id.
//
// A record of our id with another boot is either: the same address speaks for a former life, which
// is exceeded. Another address is asked: if our id answers there, one of the two falls silent, the
// newcomer or, where neither is new, the one with the higher boot number. A second process that has
// our address in its settings too shows by exceeding us again and again.
#include <algorithm>
#include <limits>

#include "health/gossip/gossip.h"

namespace azimuth {
namespace {

// Who has been among others for so long without being contradicted had its id first.
constexpr Duration kEstablished = seconds(2);
constexpr Duration kSilence = seconds(3);
constexpr unsigned kRivalRoundsMax = 3;
constexpr Duration kReportEvery = seconds(60);

}  // namespace

void Gossip::on_own_record(Instant now, const NodeRecord& record) {
  if (record.boot == self_.boot) {
    if (record.status == NodeStatus::kAlive || record.incarnation < self_.incarnation) return;
    // Accused, or even buried: perhaps we are the slow one.
    if (record.status != NodeStatus::kLeft) worsen(1);
    return exceed(record.incarnation);
  }
  // What has been exceeded already goes around a little longer.
  if (record.incarnation < self_.incarnation) return;
  if (!record.lives()) return exceed(record.incarnation);
  if (record.address == self_.address) {
    if (record.boot != rival_boot_) rival_rounds_ = 0;
    rival_boot_ = record.boot;
    if (++rival_rounds_ <= kRivalRoundsMax) return exceed(record.incarnation);
    report_namesake(now, record, record.address);
    if (established(now) && self_.boot < record.boot) return exceed(record.incarnation);
    return fall_silent(now);
  }
  if (contest_) return;
  contest_ = GossipContest{record, now, now + times_.suspicion};
  ask_namesake(now);
}

void Gossip::ask_namesake(Instant now) {
  contest_->ask_again = now + milliseconds(times_.suspicion.ms / 4);
  send(contest_->other.address, {GossipKind::kPing, ++numbers_, self_.id, {}});
}

void Gossip::check_contest(Instant now) {
  if (!contest_) return;
  if (now >= contest_->deadline) {  // nobody there: the id is ours again
    exceed(contest_->other.incarnation);
    return contest_.reset();
  }
  if (now >= contest_->ask_again) ask_namesake(now);
}

void Gossip::on_namesake(Instant now, std::string_view from, const GossipPacket& packet) {
  const NodeRecord& other = packet.sender;
  if (other.boot == self_.boot) {  // ourselves: our own address is among the seeds
    if (!pull_ || packet.head.kind != GossipKind::kPull) return;
    for (Seed& seed : seeds_) {
      if (seed.address == pull_->to) seed.id = self_.id;
    }
    pull_.reset();
    next_meet_ = now;
    return;
  }
  if (other.status == NodeStatus::kLeft) return;
  report_namesake(now, other, from);
  const bool was_established = established(now);
  if (contest_) {
    const NodeRecord rival = contest_->other;
    contest_.reset();
    if (was_established && rival.incarnation <= self_.incarnation && self_.boot < rival.boot) {
      return exceed(rival.incarnation);
    }
    return fall_silent(now);
  }
  if (!was_established) return fall_silent(now);
  // So that it learns of us, whatever it was that it said.
  if (packet.head.kind != GossipKind::kAck) {
    send(from, {GossipKind::kAck, packet.head.number, self_.id, {}});
  }
}

void Gossip::exceed(std::uint32_t incarnation) {
  self_.incarnation = std::max(self_.incarnation, incarnation);
  // Nobody gets to the end by refuting; who is put there by a lie stays there.
  if (self_.incarnation != std::numeric_limits<std::uint32_t>::max()) ++self_.incarnation;
  news_due_ = true;
}

void Gossip::fall_silent(Instant now) {
  silent_until_ = now + kSilence + milliseconds(static_cast<std::int64_t>(random_.below(3000)));
  contest_.reset();
  pull_.reset();
  probes_.clear();
  relays_.clear();
  outbox_.packets.clear();
  rival_rounds_ = 0;
  news_due_ = false;
}

bool Gossip::established(Instant now) const {
  return first_contact_ != kNever && now - first_contact_ >= kEstablished;
}

void Gossip::report_namesake(Instant now, const NodeRecord& other, std::string_view from) {
  if (reported_.ms >= 0 && reported_boot_ == other.boot && now - reported_ < kReportEvery) return;
  reported_ = now;
  reported_boot_ = other.boot;
  std::string where = other.address;
  if (from != other.address) where += " (its packets come from " + std::string(from) + ")";
  emit(News::kIdTaken, self_.id,
       "the node at " + where + " has the same node.id as this one at " + self_.address +
           ": give one of them another id");
  outbox_.events.back().address = from;
}

}  // namespace azimuth
