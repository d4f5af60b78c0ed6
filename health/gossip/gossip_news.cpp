// Gossip's records: what this node believes of others and of itself, and how it fetches the rest.
#include <algorithm>
#include <cmath>
#include <limits>
#include <tuple>
#include <utility>

#include "conf/limits.h"
#include "conf/text.h"
#include "health/gossip/gossip.h"

namespace azimuth {
namespace {

// A suspect has time to be told and to refute, also when a few packets are lost.
constexpr unsigned kSuspicionTrips = 4;
// What a node's release can do. An older one drops these flags from the records that it passes on.
constexpr bool NodeRecord::*kReleaseFlags[] = {
    &NodeRecord::knows_regions, &NodeRecord::marks_cursors, &NodeRecord::answers_probes};

// Who has been among others for so long without being contradicted had its id first.
constexpr Duration kEstablished = seconds(2);
constexpr Duration kSilence = seconds(3);
constexpr unsigned kRivalRoundsMax = 3;
constexpr Duration kReportEvery = seconds(60);

constexpr Duration kSlowRound = seconds(3);
constexpr unsigned kAskedMax = 5;
// Unmet seeds are tried this much more seldom once we are among others.
constexpr std::int64_t kSeedPatience = 5;

// Copies the fields that a release without `answers_probes` drops. Returns true if `to` has
// changed.
bool copy_condition(const NodeRecord& from, NodeRecord& to) {
  const auto condition = [](auto& of) {
    return std::tie(of.impairment, of.slow_save_tenths, of.was_busy);
  };
  const bool differs = condition(from) != condition(to);
  condition(to) = condition(from);
  return differs;
}

}  // namespace

// --- Other nodes ---------------------------------------------------------------------------------
// Records that come in: which of two is newer, who is suspected, who is dead.
//
// The order: a higher incarnation beats everything; within one, facts by their version and, apart
// from them, the worst verdict (alive < suspect < dead < left). So a verdict never undoes facts,
// nor facts a verdict.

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
      if (!record.answers_probes) copy_condition(before, node->record);
    }
    node->record.status = before.status;
  } else if (direct) {
    node->record.offset = record.offset;
    if (record.version == known.version && record.address == known.address) {
      node->record.listing = record.listing;
      node->record.diverged = record.diverged;  // an older release drops these, too
      node->record.needs = record.needs;
      if (copy_condition(record, node->record)) emit(News::kUpdated, record.id);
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

// --- This node -----------------------------------------------------------------------------------
// What others say of this node: refuting what is wrong, and telling a former life of ours, whose
// record still goes around, from another node that has our id.
//
// A record of our id with another boot is either: the same address speaks for a former life, which
// is exceeded. Another address is asked: if our id answers there, one of the two falls silent, the
// newcomer or, where neither is new, the one with the higher boot number. A second process that has
// our address in its settings too shows by exceeding us again and again.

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

// --- Pages ---------------------------------------------------------------------------------------
// Whole states by pages: joining through a seed, meeting again after a partition, and a slow round
// through everybody's records that mends what was lost.
//
// A page is asked for by number, again until it comes; the id that it ends with begins the next,
// and an empty one ends the row. A joiner asks for all pages in a row. The slow round takes one
// page every few seconds, from a random node: its cost does not grow with the number of nodes, only
// its length does.

// As long as no member is known, or some nodes are lost: seeds and the dead, one after the other.
void Gossip::meet(Instant now) {
  const bool alone = nodes_.live() == 0;
  const bool lost = std::ranges::any_of(nodes_.dead(), [](const GossipNode* node) {
    return node->record.status == NodeStatus::kDead;
  });
  // Members that stopped in order are not lost, and have forgotten the sidecars when they return.
  const bool no_member = !self_.member && std::ranges::none_of(nodes_.all(), [](const auto& each) {
    return each.second.record.lives() && each.second.record.member;
  });
  const Duration every = milliseconds(2 * times_.probe_interval.ms);
  next_meet_ = now + (alone || lost || no_member ? every : milliseconds(every.ms * kSeedPatience));
  if (pull_) return;
  GossipPull next{.to = {}, .asked_max = 1, .whole = true, .tell_on = !alone};
  if (lost && random_.below(2) == 0) {
    const GossipNode* dead = nodes_.dead()[random_.below(nodes_.dead().size())];
    if (dead->record.status != NodeStatus::kDead) return;
    next.to = dead->record.address;
  } else if (auto seed = unmet_seed()) {
    next.to = std::move(*seed);
  } else {
    return;
  }
  pull_ = std::move(next);
  ask_page(now);
}

// The next seed that is not known to be a live node, or ourselves.
std::optional<std::string> Gossip::unmet_seed() {
  for (std::size_t tried = 0; tried < seeds_.size(); ++tried) {
    const Seed& seed = seeds_[seed_turn_++ % seeds_.size()];
    if (seed.address == self_.address || seed.id == self_.id) continue;
    const GossipNode* node = seed.id.empty() ? nullptr : nodes_.find(seed.id);
    if (node == nullptr || !node->record.lives()) return seed.address;
  }
  return std::nullopt;
}

void Gossip::pull_some(Instant now) {
  next_pull_ = now + milliseconds(kSlowRound.ms / 2 +
                                  static_cast<std::int64_t>(random_.below(kSlowRound.ms)));
  if (pull_) return;
  const auto from = nodes_.pick(
      random_, 1, [](const GossipNode& node) { return node.record.status == NodeStatus::kAlive; });
  if (from.empty()) return;
  const std::string& to = from.front()->record.address;
  pull_ = GossipPull{.to = to, .after = page_after_, .asked_max = 2, .tell_on = true};
  ask_page(now);
}

void Gossip::ask_page(Instant now) {
  // A page that is asked for again keeps its number, since its answer may only be far away.
  if (pull_->asked == 0) pull_->number = ++numbers_;
  pull_->ask_again = now + milliseconds(2 * times_.probe_interval.ms);
  ++pull_->asked;
  send(pull_->to, {GossipKind::kPull, pull_->number, pull_->after, {}});
}

void Gossip::check_pull(Instant now) {
  if (!pull_ || now < pull_->ask_again) return;
  if (pull_->asked < pull_->asked_max) return ask_page(now);
  pull_.reset();
}

void Gossip::on_pull(Instant now, std::string_view from, const GossipPacket& packet,
                     bool stranger) {
  GossipPacketWriter page({GossipKind::kPage, packet.head.number, {}, {}}, self_);
  const auto& all = nodes_.all();
  for (auto at = all.upper_bound(packet.head.target); at != all.end(); ++at) {
    if (!page.add(at->second.record, {})) break;
  }
  outbox_.packets.push_back({std::string(from), page.take()});
  // Whom we did not know may know others whom we do not.
  if (!stranger || pull_) return;
  pull_ = GossipPull{.to = std::string(from), .asked_max = 2, .whole = true, .tell_on = true};
  ask_page(now);
}

void Gossip::on_page(Instant now, std::string_view from, const GossipPacket& packet) {
  if (!pull_ || packet.head.number != pull_->number) return;
  for (Seed& seed : seeds_) {
    if (seed.address == pull_->to || seed.address == from) seed.id = packet.sender.id;
  }
  const std::string end = packet.items.empty() ? std::string() : packet.items.back().record.id;
  const bool more = end > pull_->after;  // an empty page is behind the last one
  if (!pull_->whole) page_after_ = more ? end : std::string();
  if (!pull_->whole || !more) return pull_.reset();
  pull_->after = end;
  pull_->asked = 0;
  pull_->asked_max = kAskedMax;
  ask_page(now);
}

}  // namespace azimuth
