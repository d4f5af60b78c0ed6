// Gossip's timers, packets and probes, after the SWIM protocol and its extension Lifeguard.
#include "health/gossip/gossip.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "conf/limits.h"

namespace azimuth {
namespace {

// A sweep every kForgetEvery drops the nodes that have been dead for kDeadKept. By then, no stale
// record of them is still being gossiped.
constexpr Duration kForgetEvery = seconds(10);
constexpr Duration kDeadKept = seconds(600);
// An urgent change of a record is pushed to kNewsTo nodes, at most once per kNewsGap.
constexpr std::size_t kNewsTo = 3;
constexpr Duration kNewsGap = milliseconds(50);
constexpr std::size_t kGoodbyesTo = 8;
// A tick that comes this late was held up by something: the machine was paused or starved.
constexpr Duration kLate = milliseconds(50);

// If other packets still arrive from a node, up to this many failed probes of it in a row are
// ignored. After that it is suspected anyway, because it may be able to send but not to receive.
constexpr unsigned kExcusesMax = 3;
// How many times one probe asks other nodes to ping the target. At 10 % packet loss, a single round
// would cause two false suspicions per thousand probes, each gossiped to the whole cluster.
constexpr unsigned kRoundsMax = 2;
// When this node pings a target on another node's behalf and gets no answer, it reports that with a
// kNack after this percentage of the probe timeout (Lifeguard).
constexpr std::int64_t kNackShare = 80;
constexpr Duration kRelayKept = seconds(2);
// A probe waits for four round trips plus kTurn before it asks other nodes to ping the target.
// kTurn allows for one iteration of a busy event loop.
constexpr Duration kTurn = milliseconds(20);
// A probe lasts for at least this many round trips: one for the direct ping, and one for each time
// that other nodes are asked to ping the target.
constexpr unsigned kProbeTrips = 1 + kRoundsMax;
constexpr Duration kPingKept = seconds(3);

}  // namespace

// --- The calls from outside ----------------------------------------------------------------------

void Gossip::set_seeds(std::vector<std::string> seeds) {
  std::vector<Seed> fresh;
  for (std::string& address : seeds) {
    if (fresh.size() == kGossipSeedsMax) break;
    if (address.size() > kGossipAddressBytesMax) continue;
    const auto known = std::ranges::find(seeds_, address, &Seed::address);
    fresh.push_back({std::move(address), known == seeds_.end() ? std::string() : known->id});
  }
  seeds_ = std::move(fresh);
  next_meet_ = last_;
}

void Gossip::on_heard(Instant now, std::string_view id) {
  if (GossipNode* node = nodes_.find(id)) node->heard = now;
}

PingRecord Gossip::pings_of(std::string_view id) const {
  const GossipNode* const node = nodes_.find(id);
  return node == nullptr ? PingRecord() : node->pings;
}

void Gossip::ping(Instant now, std::string_view id) {
  GossipNode* const node = nodes_.find(id);
  if (left_ || id_taken() || node == nullptr || !node->record.lives()) return;
  if (now - node->pinged < kNewsGap) return;
  node->pinged = now;
  ping(now, *node);
}

std::optional<ClockSight::Ahead> Gossip::clock_of(std::string_view id) const {
  const GossipNode* const node = nodes_.find(id);
  return node == nullptr ? std::nullopt : node->clock.ahead();
}

void Gossip::leave(Instant now, std::uint64_t random) {
  last_ = now;
  if (std::exchange(left_, true)) return;
  random_.stir(random);
  self_.status = NodeStatus::kLeft;
  send_news(kGoodbyesTo);
}

const NodeRecord* Gossip::find(std::string_view id) const {
  const GossipNode* node = nodes_.find(id);
  return node == nullptr ? nullptr : &node->record;
}

std::vector<const NodeRecord*> Gossip::nodes() const {
  std::vector<const NodeRecord*> records;
  records.reserve(nodes_.size());
  for (const auto& [id, node] : nodes_.all()) records.push_back(&node.record);
  return records;
}

// --- Time ----------------------------------------------------------------------------------------

Gossip::Gossip(NodeRecord own, GossipTimes given_times, Instant start)
    : self_(std::move(own)),
      times_(given_times),
      last_(start),
      probing_(start),
      next_meet_(start),
      next_pull_(start + seconds(1)),
      next_forget_(start + kForgetEvery),
      told_news_(start - kNewsGap) {
  self_.status = NodeStatus::kAlive;
  random_.stir(self_.boot);
}

void Gossip::on_tick(Instant now, std::uint64_t bits) {
  if (left_ || now < next_wakeup()) return;
  random_.stir(bits);
  last_ = now;
  if (now < silent_until_) return;
  if (silent_until_.ms >= 0) {
    // This node fell silent because another node had its id. That pause is over, so try to join
    // anew.
    silent_until_ = Instant{-1};
    first_contact_ = kNever;
    probing_ = Periodic(now);
    next_meet_ = now;
  }
  const Duration late = now - timers();
  if (late >= std::max(kLate, milliseconds(times_.probe_interval.ms / 4))) forgive(late);
  tell_due_news(now);
  check_probes(now);
  check_suspects(now);
  check_relays(now);
  check_contest(now);
  check_pull(now);
  if (!silent_leader_.empty()) probe_region_of(now, std::exchange(silent_leader_, {}));
  if (now >= probing_.due()) probe_next(now);
  if (now >= next_meet_) meet(now);
  if (now >= next_pull_) {
    check_refused(now);
    pull_some(now);
  }
  if (now >= next_forget_) {
    next_forget_ = now + kForgetEvery;
    nodes_.forget(now - kDeadKept);
  }
  tell_due_news(now);
}

// An overdue timer is left to on_tick(), which measures by it how long this process was paused.
void Gossip::on_beat(Instant now) {
  if (left_ || silent_until_.ms >= 0 || now > timers() || !probing_.on_beat(now)) return;
  last_ = later_of(last_, now);
  probe_next(now);
}

// Extends the deadlines after this process was paused for `late`. Other nodes must not be blamed
// for the pause, since their answers may be waiting in the socket.
void Gossip::forgive(Duration late) {
  worsen(1);
  for (GossipProbe& probe : probes_) {
    probe.sent = probe.sent + late;
    probe.ask_at = probe.ask_at + late;
    probe.deadline = probe.deadline + late;
  }
  for (GossipNode* node : nodes_.suspects()) {
    Suspicion& suspicion = *node->suspicion;
    suspicion.begun = suspicion.begun + late;
    suspicion.not_before = suspicion.not_before + late;
  }
  for (GossipRelay& relay : relays_) {
    relay.nack_at = relay.nack_at + late;
    relay.expires = relay.expires + late;
  }
  if (contest_) contest_->deadline = contest_->deadline + late;
}

Instant Gossip::timers() const {
  Instant at = std::min({probing_.due(), next_meet_, next_pull_, next_forget_});
  for (const GossipProbe& probe : probes_) at = std::min({at, probe.ask_at, probe.deadline});
  for (const GossipNode* node : nodes_.suspects()) {
    at = earlier_of(at, earlier_of(node->suspicion->deadline(), node->suspicion->next_question()));
  }
  for (const GossipRelay& relay : relays_) {
    at = earlier_of(at, relay.nacked ? relay.expires : relay.nack_at);
  }
  if (contest_) at = earlier_of(at, earlier_of(contest_->ask_again, contest_->deadline));
  if (pull_) at = earlier_of(at, pull_->ask_again);
  return at;
}

Instant Gossip::next_wakeup() const {
  if (left_) return kNever;
  if (silent_until_.ms >= 0) return silent_until_;
  return news_due_ ? earlier_of(timers(), told_news_ + kNewsGap) : timers();
}

// --- Packets -------------------------------------------------------------------------------------

void Gossip::on_packet(Instant now, std::string_view from, std::string_view bytes,
                       std::uint64_t bits) {
  last_ = later_of(last_, now);
  if (left_ || now < silent_until_) return;
  const std::optional<GossipPacket> packet = decode_gossip_packet(bytes);
  if (!packet) return;
  random_.stir(bits);
  if (packet->sender.id == self_.id) return on_namesake(now, from, *packet);
  if (refuses(now, packet->sender)) return;
  // A sender with the status kLeft is not part of the cluster, so its packet does not count as this
  // node's first contact. That covers both a node that is leaving and a diagnostic probe, which
  // sends the same status.
  const bool stays = packet->sender.status != NodeStatus::kLeft;
  if (first_contact_ == kNever && stays) first_contact_ = now;

  const GossipNode* before = nodes_.find(packet->sender.id);
  const bool stranger = stays && (before == nullptr || before->record.status == NodeStatus::kDead);
  learn(now, {packet->sender, {}}, true, true);
  if (GossipNode* sender = nodes_.find(packet->sender.id)) sender->heard = now;
  const bool page = packet->head.kind == GossipKind::kPage;
  for (const GossipItem& item : packet->items) {
    if (remote(packet->sender) && tell_accused(item.record)) continue;
    learn(now, item, false, !page || !pull_ || pull_->tell_on);
  }
  if (now < silent_until_) return;  // one of the records has shown that our id is taken
  const GossipNode* about = misbelief(packet->sender);
  switch (packet->head.kind) {
    case GossipKind::kPing:
      return on_ping(from, *packet, about);
    case GossipKind::kPull:
      on_pull(now, from, *packet, stranger);
      break;
    case GossipKind::kPingRequest:
      on_ping_request(now, from, *packet);
      break;
    case GossipKind::kAck:
      on_ack(now, *packet);
      break;
    case GossipKind::kNack:
      on_nack(*packet);
      break;
    case GossipKind::kPage:
      on_page(now, from, *packet);
      break;
    case GossipKind::kNews:
      break;
  }
  // If `about` is set, our record of the sender is wrong. For example, we may believe the sender
  // dead. The sender can refute the record only after seeing it, and the answers above cannot carry
  // it. So send the record separately, at a limited rate.
  GossipNode* sender = about == nullptr ? nullptr : nodes_.find(about->record.id);
  if (sender == nullptr || now - sender->told < kNewsGap + kNewsGap) return;
  sender->told = now;
  send(from, {GossipKind::kNews, 0, {}, {}}, sender, packet->sender.id);
}

void Gossip::send(std::string_view to, const GossipHead& head, const GossipNode* about,
                  std::string_view to_id) {
  GossipHead dated = head;
  if (since_1970_.ms > 0) dated.day_ms = ms_until(last_ + since_1970_, {});
  GossipPacketWriter writer(dated, self_);
  if (about != nullptr) writer.add(about->record, about->accusers());
  const unsigned sends_max =
      3 * static_cast<unsigned>(std::ceil(std::log10(static_cast<double>(nodes_.live() + 2))));
  nodes_.fill(writer, sends_max, about != nullptr ? std::string_view(about->record.id) : to_id);
  outbox_.packets.push_back({std::string(to), writer.take()});
}

void Gossip::tell_due_news(Instant now) {
  if (!news_due_ || now - told_news_ < kNewsGap) return;
  news_due_ = false;
  told_news_ = now;
  send_news(kNewsTo);
}

void Gossip::send_news(std::size_t to_count) {
  const auto lives = [](const GossipNode& node) { return node.record.lives(); };
  for (const GossipNode* node : nodes_.pick(random_, to_count, lives)) {
    send(node->record.address, {GossipKind::kNews, 0, {}, {}}, nullptr, node->record.id);
  }
}

void Gossip::update_self(const NodeRecord& facts) {
  NodeRecord next = facts;
  next.id = self_.id;
  next.boot = self_.boot;
  next.incarnation = self_.incarnation;
  next.version = self_.version;
  next.status = self_.status;
  judge_clock(next);
  if (next == self_) return;
  if (next.leader.empty() && self_.member && !left_) silent_leader_ = self_.leader;
  self_.offset = next.offset;
  const bool only_offset = next == self_;
  self_ = std::move(next);
  if (only_offset) return;
  ++self_.version;
  news_due_ = true;
}

void Gossip::judge_clock(NodeRecord& own) {
  own.hasty = self_.hasty;
  if (!own.member || own.leader.empty()) return;
  const auto clock = clock_of(own.leader);  // the leader's clock skew; none if this node leads
  own.hasty = is_hasty(clock, self_.hasty);
  if (own.hasty == self_.hasty) return;
  emit(News::kClock, own.leader, clock ? std::to_string(-clock->by.ms) + " ms" : std::string());
}

void Gossip::emit(News news, const std::string& id, std::string text) {
  outbox_.events.push_back({news, id, std::move(text)});
}

Duration Gossip::scaled(Duration duration, const NodeRecord& record) const {
  const unsigned factor = (health_ + 1) * (remote(record) ? times_.remote_region_factor : 1);
  return milliseconds(duration.ms * factor);
}

// --- Probes --------------------------------------------------------------------------------------
// Picks the next node to probe, asks other nodes to ping a silent one, and updates suspicions and
// local health from the answers.

// Sends a ping and returns its number. A ping to a suspect includes the suspicion, so that the
// suspect can refute it (Lifeguard's buddy system).
std::uint64_t Gossip::ping(Instant now, const GossipNode& target) {
  while (!pings_.empty() && now - pings_.begin()->second > kPingKept) pings_.erase(pings_.begin());
  pings_[++numbers_] = now;
  const NodeRecord& record = target.record;
  send(record.address, {GossipKind::kPing, numbers_, record.id, {}},
       record.status == NodeStatus::kSuspect ? &target : nullptr, record.id);
  return numbers_;
}

// Updates the round-trip time and clock skew. Call only for a direct ack, not for a relayed one.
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
  probing_.on_run(now, milliseconds(times_.probe_interval.ms * (health_ + 1)));
  if (probes_.size() >= kGossipProbesMax) return;
  // Nodes in other regions are skipped at random, so that they are probed less often.
  GossipNode* target = nodes_.next_turn(random_, [&](const GossipNode& node) {
    return !probed(node) &&
           (!remote(node.record) || random_.below(times_.remote_region_factor) == 0);
  });
  if (target != nullptr) start_probe(now, *target);
}

bool Gossip::probed(const GossipNode& node) const {
  return std::ranges::find(probes_, node.record.id, &GossipProbe::target) != probes_.end();
}

// Probes all members and voters in the region of a remote leader that has gone silent. Regular
// probes would be too slow: they seldom pick a remote node, and each failure delays the next probe.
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
  // Also repeat the direct ping, since a lost packet is more likely than a dead node.
  ping(now, target);
}

void Gossip::probe_failed(Instant now, const GossipProbe& probe, GossipNode& target) {
  // The nodes that we asked to ping the target should at least have sent a kNack. Missing kNacks
  // suggest a fault at this node, so they worsen its local health.
  worsen(probe.nacks_due == 0 ? 1 : probe.nacks_due - std::min(probe.nacks, probe.nacks_due));
  if (target.heard >= probe.sent && target.excused < kExcusesMax) {
    ++target.excused;
    return;
  }
  suspect(now, target, {self_.id});
}

void Gossip::on_ping(std::string_view from, const GossipPacket& packet, const GossipNode* about) {
  // The ping may be meant for another node that used to have this address. Do not answer it then,
  // or the sender would believe that the other node is still alive.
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
  // A probe succeeds on an ack for any ping that was sent to its target since the probe began.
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
