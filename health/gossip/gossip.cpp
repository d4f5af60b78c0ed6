#include "health/gossip/gossip.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "conf/limits.h"

namespace azimuth {
namespace {

// Once in so long the dead are looked through, and forgotten after so long: by then nobody tells a
// stale record of them any more.
constexpr Duration kForgetEvery = seconds(10);
constexpr Duration kDeadKept = seconds(600);
// Urgent news go to so many nodes at once, and not more often than this.
constexpr std::size_t kNewsTo = 3;
constexpr Duration kNewsGap = milliseconds(50);
constexpr std::size_t kGoodbyesTo = 8;
// A tick that comes this late was held up by something: the machine was paused or starved.
constexpr Duration kLate = milliseconds(50);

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
      next_probe_(start),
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
  if (silent_until_.ms >= 0) {  // it is over: see who has our id by now
    silent_until_ = Instant{-1};
    first_contact_ = kNever;
    next_probe_ = next_meet_ = now;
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
  if (now >= next_probe_) probe_next(now);
  if (now >= next_meet_) meet(now);
  if (now >= next_pull_) pull_some(now);
  if (now >= next_forget_) {
    next_forget_ = now + kForgetEvery;
    nodes_.forget(now - kDeadKept);
  }
  tell_due_news(now);
}

// The time that we were not there is nobody's silence: an answer may lie in the socket, unread.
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
  Instant at = std::min({next_probe_, next_meet_, next_pull_, next_forget_});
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
  // A node that has left is no company. Probes speak as one, too.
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
  if (now < silent_until_) return;  // one of these has shown that our id is taken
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
  // In these answers there is no room for it; who speaks and is believed dead is told all the same,
  // now and then.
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

}  // namespace azimuth
