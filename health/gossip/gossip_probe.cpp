// Probes: whose turn it is, who is asked to try when there is no answer, and what the answers say
// about the target and about ourselves.
#include <algorithm>

#include "conf/limits.h"
#include "health/gossip/gossip.h"

namespace azimuth {
namespace {

// Missing answers in a row that other signs of life excuse. More, and the node may be deaf.
constexpr unsigned kExcusesMax = 3;
// Others are asked so often in one probe. With 10 % of all packets lost, a single round would raise
// two false suspicions in a thousand probes, each of them news for the whole group.
constexpr unsigned kRoundsMax = 2;
// A helper says "not yet" when so much of its own patience has gone (Lifeguard: 80 %).
constexpr std::int64_t kNackShare = 80;
constexpr Duration kRelayKept = seconds(2);
// On top of four round trips, before others are asked: a turn of a busy loop.
constexpr Duration kTurn = milliseconds(20);
// A probe has time for its first ping and for one round trip after each round of asking others.
constexpr unsigned kProbeTrips = 1 + kRoundsMax;
constexpr Duration kPingKept = seconds(3);

}  // namespace

// Returns its number. Lifeguard's buddy: a suspect hears of it from everybody who pings it.
std::uint64_t Gossip::ping(Instant now, const GossipNode& target) {
  while (!pings_.empty() && now - pings_.begin()->second > kPingKept) pings_.erase(pings_.begin());
  pings_[++numbers_] = now;
  const NodeRecord& record = target.record;
  send(record.address, {GossipKind::kPing, numbers_, record.id, {}},
       record.status == NodeStatus::kSuspect ? &target : nullptr, record.id);
  return numbers_;
}

// Only what went straight there and back tells the distance.
void Gossip::measure(Instant now, const GossipHead& ack, GossipNode& target) {
  if (!pings_.contains(ack.number) || !target.record.lives()) return;
  const Instant sent = pings_.extract(ack.number).mapped();
  target.pings.round_trip.on_answer(sent, now);
  ++target.pings.answers;
  outbox_.pinged.push_back(ack.target);
  if (ack.day_ms == 0 || since_1970_.ms == 0) return;
  const auto there = static_cast<std::int64_t>(ack.day_ms & INT64_MAX);
  target.clock.on_answer(sent, now, {there}, (now + since_1970_) - Instant{});
  if (ack.target == self_.leader) update_self(NodeRecord(self_));
}

void Gossip::probe_next(Instant now) {
  next_probe_ = now + milliseconds(times_.probe_interval.ms * (health_ + 1));
  if (probes_.size() >= kGossipProbesMax) return;
  // Other regions get their share, a smaller one; where there is nothing else, all of it.
  GossipNode* target = nodes_.next_turn(random_, [&](const GossipNode& node) {
    return !probed(node) &&
           (!remote(node.record) || random_.below(times_.remote_region_factor) == 0);
  });
  if (target != nullptr) start_probe(now, *target);
}

bool Gossip::probed(const GossipNode& node) const {
  return std::ranges::find(probes_, node.record.id, &GossipProbe::target) != probes_.end();
}

// The turn of a node in another region comes seldom, and each probe that fails makes the next one
// wait longer. So where a primary falls silent there, all of its region are asked at once.
void Gossip::probe_region_of(Instant now, const std::string& leader) {
  const GossipNode* const lost = nodes_.find(leader);
  if (lost == nullptr || !remote(lost->record)) return;
  for (const auto& [id, node] : nodes_.all()) {
    const NodeRecord& record = node.record;
    const bool matters = record.region == lost->record.region && record.takes_part();
    if (matters && node.record.lives() && !probed(node) && probes_.size() < kGossipProbesMax)
      start_probe(now, node);
  }
}

void Gossip::start_probe(Instant now, const GossipNode& target) {
  const NodeRecord& record = target.record;
  const RoundTrip& trip = target.pings.round_trip;
  Duration patience = times_.probe_timeout;
  if (trip.known()) patience = std::min(patience, milliseconds(4 * trip.smoothed().ms) + kTurn);
  const Instant ask_at = now + trip.deadline(scaled(patience, record), 1);
  const Instant deadline = now + trip.deadline(scaled(times_.probe_interval, record), kProbeTrips);
  probes_.push_back({ping(now, target), record.id, now, ask_at, deadline});
}

void Gossip::check_probes(Instant now) {
  for (auto probe = probes_.begin(); probe != probes_.end();) {
    GossipNode* const target = nodes_.find(probe->target);
    const bool lives = target != nullptr && target->record.lives();
    if (lives && now >= probe->ask_at) ask_others(now, *probe, *target);
    if (lives && now >= probe->deadline) probe_failed(now, *probe, *target);
    probe = lives && now < probe->deadline ? std::next(probe) : probes_.erase(probe);
  }
}

void Gossip::ask_others(Instant now, GossipProbe& probe, const GossipNode& target) {
  ++probe.rounds;
  probe.ask_at = probe.rounds < kRoundsMax
                     ? now + milliseconds(std::max<std::int64_t>(1, (probe.deadline - now).ms / 2))
                     : kNever;
  const auto helpers = nodes_.pick(random_, times_.indirect_probes, [&](const GossipNode& node) {
    return &node != &target && node.record.status == NodeStatus::kAlive;
  });
  for (const GossipNode* helper : helpers) {
    send(helper->record.address,
         {GossipKind::kPingRequest, probe.number, probe.target, target.record.address}, nullptr,
         helper->record.id);
  }
  probe.nacks_due += static_cast<unsigned>(helpers.size());
  // And once more ourselves: what was lost was a packet, more often than a node.
  ping(now, target);
}

void Gossip::probe_failed(Instant now, const GossipProbe& probe, GossipNode& target) {
  // Helpers that say nothing either speak against our own ears, not against the target.
  worsen(probe.nacks_due == 0 ? 1 : probe.nacks_due - std::min(probe.nacks, probe.nacks_due));
  if (target.heard >= probe.sent && target.excused < kExcusesMax) {
    ++target.excused;
    return;
  }
  suspect(now, target, {self_.id});
}

void Gossip::on_ping(std::string_view from, const GossipPacket& packet, const GossipNode* about) {
  // Meant for whoever had this address before us: its silence is the answer.
  if (packet.head.target != self_.id) return;
  send(from, {GossipKind::kAck, packet.head.number, self_.id, {}}, about, packet.sender.id);
}

void Gossip::on_ping_request(Instant now, std::string_view from, const GossipPacket& packet) {
  const GossipHead& head = packet.head;
  if (head.target == self_.id) return on_ping(from, packet, nullptr);
  if (relays_.size() >= kGossipRelaysMax || head.address.empty()) return;
  const Instant nack_at = now + milliseconds(times_.probe_timeout.ms * kNackShare / 100);
  relays_.push_back(
      {++numbers_, head.number, head.target, std::string(from), nack_at, now + kRelayKept});
  const GossipNode* target = nodes_.find(head.target);
  const bool accused = target != nullptr && target->record.status == NodeStatus::kSuspect;
  send(head.address, {GossipKind::kPing, numbers_, head.target, {}}, accused ? target : nullptr,
       head.target);
}

void Gossip::check_relays(Instant now) {
  std::erase_if(relays_, [&](const GossipRelay& relay) { return now >= relay.expires; });
  for (GossipRelay& relay : relays_) {
    if (relay.nacked || now < relay.nack_at) continue;
    relay.nacked = true;
    send(relay.asker, {GossipKind::kNack, relay.asked_number, relay.target, {}});
  }
}

void Gossip::on_ack(Instant now, const GossipPacket& packet) {
  const GossipHead& head = packet.head;
  GossipNode* const target = nodes_.find(head.target);
  if (target != nullptr && packet.sender.id == head.target) measure(now, head, *target);
  // The answer to any ping since a probe began will do for it.
  const auto probe = std::ranges::find_if(probes_, [&](const GossipProbe& each) {
    return each.number <= head.number && head.number <= numbers_ && each.target == head.target;
  });
  if (probe != probes_.end()) {
    if (target != nullptr) target->excused = 0;
    if (health_ > 0) --health_;
    probes_.erase(probe);
  }
  const auto relay = std::ranges::find_if(relays_, [&](const GossipRelay& each) {
    return each.number == head.number && each.target == head.target;
  });
  if (relay == relays_.end()) return;
  send(relay->asker, {GossipKind::kAck, relay->asked_number, relay->target, {}}, target);
  relays_.erase(relay);
}

void Gossip::on_nack(const GossipPacket& packet) {
  for (GossipProbe& probe : probes_) {
    if (probe.number == packet.head.number && probe.target == packet.head.target) ++probe.nacks;
  }
}

}  // namespace azimuth
