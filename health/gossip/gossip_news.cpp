// Records that come in: which of two is newer, who is suspected, who is dead.
//
// The order: a higher incarnation beats everything; within one, facts by their version and, apart
// from them, the worst verdict (alive < suspect < dead < left). So a verdict never undoes facts,
// nor facts a verdict.
#include <algorithm>
#include <cmath>
#include <utility>

#include "conf/limits.h"
#include "conf/text.h"
#include "health/gossip/gossip.h"

namespace azimuth {
namespace {

// A suspect has time to be told and to refute, also when a few packets are lost.
constexpr unsigned kSuspicionTrips = 4;
// What a node's release can do. An older one drops these flags from the records that it passes on.
constexpr bool NodeRecord::*kReleaseFlags[] = {&NodeRecord::knows_regions,
                                               &NodeRecord::marks_cursors};

}  // namespace

void Gossip::learn(Instant now, const GossipItem& item, bool direct, bool tell_on) {
  const NodeRecord& record = item.record;
  if (record.id == self_.id) return on_own_record(now, record);
  GossipNode* node = nodes_.find(record.id);
  if (node == nullptr) return learn_unknown(now, record, tell_on);
  const NodeRecord& known = node->record;
  if (record.incarnation < known.incarnation) return;
  const bool refuted = record.incarnation > known.incarnation;
  // Of another life, or of another node of this name: that one exceeds our incarnation as soon as
  // it is told what is believed of it, if it may.
  if (!refuted && record.boot != known.boot) return;
  const bool facts = refuted || record.version > known.version;
  if (facts) {
    const NodeRecord before = std::exchange(node->record, record);
    if (record.boot == before.boot) {
      for (const auto flag : kReleaseFlags) node->record.*flag |= before.*flag;
      node->record.lease_ms = std::max(before.lease_ms, record.lease_ms);
      // An older release drops the listing from the records that it passes on.
      if (record.listing.empty() && record.address == before.address)
        node->record.listing = before.listing;
    }
    node->record.status = before.status;
  } else if (direct) {
    node->record.offset = record.offset;
    if (record.version == known.version && record.address == known.address) {
      node->record.listing = record.listing;
      node->record.diverged = record.diverged;  // an older release drops these, too
      node->record.needs = record.needs;
    }
    for (const auto flag : kReleaseFlags) {
      if (record.*flag && !std::exchange(node->record.*flag, true)) emit(News::kUpdated, record.id);
    }
    if (std::exchange(node->record.lease_ms, record.lease_ms) != record.lease_ms)
      emit(News::kUpdated, record.id);
  }
  if (learn_status(now, *node, item, refuted, facts) && tell_on) nodes_.enqueue(*node);
}

// When a cut ends, each region has the other for dead. So another region's word does not kill a
// member that is alive in this one: that member is told, and refutes. True: this is such a verdict.
bool Gossip::tell_accused(const NodeRecord& said) {
  const GossipNode* node = said.status == NodeStatus::kDead ? nodes_.find(said.id) : nullptr;
  if (node == nullptr || !said.member || remote(said) ||
      node->record.status != NodeStatus::kAlive || node->record.incarnation != said.incarnation) {
    return false;
  }
  GossipPacketWriter news({GossipKind::kNews, 0, {}, {}}, self_);
  if (news.add(said, {})) outbox_.packets.push_back({node->record.address, news.take()});
  return true;
}

void Gossip::learn_unknown(Instant now, const NodeRecord& record, bool tell_on) {
  // Who is dead and was never known has no claim to memory.
  if (!record.lives()) return;
  GossipNode* node = nodes_.add(record, now, random_);
  if (node == nullptr) return;
  emit(News::kJoined, record.id);
  if (tell_on) nodes_.enqueue(*node);
  if (record.status == NodeStatus::kSuspect) suspect(now, *node, {});
}

// True where others should hear of it.
bool Gossip::learn_status(Instant now, GossipNode& node, const GossipItem& item, bool refuted,
                          bool facts_changed) {
  const NodeStatus said = item.record.status;
  const NodeStatus known = node.record.status;
  const std::string& id = node.record.id;
  if (refuted && said == NodeStatus::kAlive) {
    nodes_.set_status(node, NodeStatus::kAlive, now);
    node.excused = 0;
    emit(known == NodeStatus::kAlive     ? News::kUpdated
         : known == NodeStatus::kSuspect ? News::kAlive
                                         : News::kJoined,
         id);
    return true;
  }
  if (facts_changed) emit(News::kUpdated, id);
  if (said == NodeStatus::kSuspect && (refuted || known <= NodeStatus::kSuspect)) {
    // A new suspicion, of the new incarnation, with all its time.
    if (refuted) nodes_.set_status(node, NodeStatus::kAlive, now);
    if (known > NodeStatus::kSuspect) emit(News::kJoined, id);
    suspect(now, node, item.accusers);
    return facts_changed;
  }
  if (said > NodeStatus::kSuspect && (refuted || said > known)) {
    declare(now, node, said);
    return true;
  }
  return facts_changed;
}

void Gossip::suspect(Instant now, GossipNode& node, const std::vector<std::string>& accusers) {
  const bool fresh = node.record.status != NodeStatus::kSuspect;
  const unsigned far = remote(node.record) ? times_.remote_region_factor : 1;
  const RoundTrip& trip = node.pings.round_trip;
  if (fresh) {
    nodes_.set_status(node, NodeStatus::kSuspect, now);
    const double crowd = std::log10(static_cast<double>(nodes_.live() + 1));
    Suspicion& suspicion = node.suspicion.emplace();
    suspicion.begun = now;
    const Duration least = trip.deadline(milliseconds(times_.suspicion.ms * far), kSuspicionTrips);
    suspicion.least = milliseconds(
        static_cast<std::int64_t>(static_cast<double>(least.ms) * std::max(1.0, crowd)));
    suspicion.most = milliseconds(suspicion.least.ms * times_.suspicion_most_factor);
    // Of a group of three, one is left to confirm.
    suspicion.wanted = static_cast<unsigned>(
        std::min<std::size_t>(kGossipAccusersMax - 1, nodes_.live() > 1 ? nodes_.live() - 1 : 0));
  }
  bool confirmed = false;
  for (const std::string& accuser : accusers) {
    confirmed = node.suspicion->accuse(accuser) || confirmed;
    if (accuser == self_.id) news_due_ = true;
  }
  if (confirmed && !fresh) {
    const Duration interval = milliseconds(times_.probe_interval.ms * far);
    node.suspicion->not_before = now + trip.deadline(interval, 1);
  }
  if (fresh || confirmed) nodes_.enqueue(node);
  if (fresh) emit(News::kSuspect, node.record.id, joined(node.suspicion->accusers));
}

void Gossip::check_suspects(Instant now) {
  const std::vector<GossipNode*> suspects = nodes_.suspects();  // declaring changes the list
  for (GossipNode* node : suspects) {
    Suspicion& suspicion = *node->suspicion;
    if (now >= suspicion.next_question()) {
      ++suspicion.asked;
      ping(now, *node);
    }
    if (now < suspicion.deadline()) continue;
    declare(now, *node, NodeStatus::kDead);
    nodes_.enqueue(*node);
    news_due_ = true;
  }
}

void Gossip::declare(Instant now, GossipNode& node, NodeStatus status) {
  std::string text = joined(node.accusers());
  nodes_.set_status(node, status, now);
  node.pings.answers = 0;
  outbox_.pinged.push_back(node.record.id);
  emit(status == NodeStatus::kLeft ? News::kLeft : News::kDead, node.record.id, std::move(text));
  next_meet_ = earlier_of(next_meet_, now + milliseconds(2 * times_.probe_interval.ms));
}

const GossipNode* Gossip::misbelief(const NodeRecord& sender) const {
  const GossipNode* node = nodes_.find(sender.id);
  if (node == nullptr || sender.status == NodeStatus::kLeft) return nullptr;
  const bool agreed = node->record.boot == sender.boot &&
                      node->record.incarnation <= sender.incarnation &&
                      node->record.status == NodeStatus::kAlive;
  return agreed ? nullptr : node;
}

}  // namespace azimuth
