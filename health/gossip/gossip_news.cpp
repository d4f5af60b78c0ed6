// Merges the records that gossip brings about other nodes and about this node, and fetches missing
// records page by page.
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

// A suspicion lasts for at least this many round trips. The suspect thus has time to learn of the
// suspicion and to refute it, even if a few packets are lost.
constexpr unsigned kSuspicionTrips = 4;
// A refused node that has answered no ping for this long is assumed to have stopped.
constexpr Duration kRefusedKept = seconds(10);

// If two nodes have the same id, a node that has been in contact with the cluster for this long
// assumes that it had the id first.
constexpr Duration kEstablished = seconds(2);
constexpr Duration kSilence = seconds(3);
constexpr unsigned kRivalRoundsMax = 3;
constexpr Duration kReportEvery = seconds(60);

constexpr Duration kSlowRound = seconds(3);
constexpr unsigned kAskedMax = 5;
// Once this node has joined, the interval between attempts to reach seeds grows by this factor.
constexpr std::int64_t kSeedPatience = 5;
constexpr std::size_t kSeedsAtOnce = 3;

// Copies the fields about the cluster's values, which release 0.6.0 drops from the records that it
// forwards. Returns whether `to` has changed.
bool copy_values_fields(const NodeRecord& from, NodeRecord& to) {
  const auto fields_of = [](auto& record) {
    return std::tie(record.takes_values, record.splits, record.has_unmerged, record.values_stamp);
  };
  if (!from.takes_values || fields_of(from) == fields_of(to)) return false;
  fields_of(to) = fields_of(from);
  return true;
}

}  // namespace

// --- Other nodes ---------------------------------------------------------------------------------
// Merges incoming records into this node's table.
//
// A record with a higher incarnation always wins. Within one incarnation, facts and status are
// merged separately: the facts with the higher version win, and so does the worse status (alive <
// suspect < dead < left). So a status never reverts facts, and facts never revert a status.

void Gossip::learn(Instant now, const GossipItem& item, bool direct, bool tell_on) {
  const NodeRecord& record = item.record;
  if (record.id == self_.id) return on_own_record(now, record);
  GossipNode* node = nodes_.find(record.id);
  if (record.is_refused()) {
    // Only the node's own answer shows whether it is too old, or a node that forwarded the record.
    if (node == nullptr && record.lives() && !refused_.contains(record.id))
      ask_for_record(record.address, record.id);
    return;
  }
  if (node == nullptr) return learn_unknown(now, record, tell_on);
  const NodeRecord& known = node->record;
  if (record.incarnation < known.incarnation) return;
  const bool refuted = record.incarnation > known.incarnation;
  // The record is from a restarted process, or from another node with the same id. Ignore it for
  // now. If that process may keep the id, it will send a record with a higher incarnation once it
  // has seen ours.
  if (!refuted && record.boot != known.boot) return;
  const bool facts = refuted || record.version > known.version;
  if (facts) {
    const NodeRecord before = std::exchange(node->record, record);
    // Release 0.5.0 drops `leases_reads` from the records that it forwards.
    if (record.boot == before.boot) node->record.leases_reads |= before.leases_reads;
    if (record.boot == before.boot && !record.takes_values)
      copy_values_fields(before, node->record);
    node->record.status = before.status;
  } else if (direct) {
    node->record.offset = record.offset;
    if (record.leases_reads && !std::exchange(node->record.leases_reads, true))
      emit(News::kUpdated, record.id);
    if (record.version == known.version && copy_values_fields(record, node->record))
      emit(News::kUpdated, record.id);
  }
  if (learn_status(now, *node, item, refuted, facts) && tell_on) nodes_.enqueue(*node);
}

// Handles the record `said`, which came from another region. After a partition, each region
// believes the other one dead. So `said` may report the death of a member of our region that we
// know to be alive. In that case, this function forwards the report to that member, and returns
// true. The member can then refute the report. The caller must then ignore the report.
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
  // Do not store an unknown node that is already dead or has left.
  if (!record.lives()) return;
  GossipNode* node = nodes_.add(record, now, random_);
  if (node == nullptr) return;
  emit(News::kJoined, record.id);
  if (tell_on) nodes_.enqueue(*node);
  if (record.status == NodeStatus::kSuspect) suspect(now, *node, {});
}

// Applies the status in `item`. Returns true if the record should be gossiped on.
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
    // A suspicion of a new incarnation starts with a fresh timeout.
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
    // Expect no more confirmations than are possible: in a cluster of three, only one.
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
  // Iterate over a copy, because declare() removes nodes from the list.
  const std::vector<GossipNode*> suspects = nodes_.suspects();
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

// --- Refused nodes -------------------------------------------------------------------------------
// A node of a release before 0.5.0 is treated as if the network to it were cut. README.md says why
// that is safe.

bool Gossip::refuses(Instant now, const NodeRecord& sender) {
  const auto known = refused_.find(sender.id);
  // The probe of `azimuth doctor` has the status kLeft. It names no release, and needs an answer.
  if (!sender.is_refused() || sender.status == NodeStatus::kLeft) {
    if (known == refused_.end()) return false;
    refused_.erase(known);
    emit(News::kRefusalEnded, sender.id);
    return false;
  }
  const std::size_t most = sender.takes_part() ? kGossipNodesMax : kCorrespondentsMax;
  if (known == refused_.end() && refused_.size() >= most) return true;
  if (known == refused_.end() || known->second.record.boot != sender.boot)
    emit(News::kRefused, sender.id);
  refused_.insert_or_assign(sender.id, RefusedNode{sender, now});
  return true;
}

// Pings the refused nodes, which may have forgotten this one, and forgets those that are silent.
void Gossip::check_refused(Instant now) {
  std::erase_if(refused_, [&](const auto& entry) {
    const bool is_silent = now - entry.second.heard >= kRefusedKept;
    if (is_silent) emit(News::kRefusalEnded, entry.first);
    return is_silent;
  });
  for (const auto& [id, node] : refused_) ask_for_record(node.record.address, id);
}

void Gossip::ask_for_record(std::string_view address, const std::string& id) {
  if (!left_ && !id_taken()) send(address, {GossipKind::kPing, ++numbers_, id, {}});
}

bool Gossip::admits(std::string_view id) const {
  return refused_.empty() || (!refused_.contains(id) && nodes_.find(id) != nullptr);
}

// --- This node -----------------------------------------------------------------------------------
// Handles records that carry this node's id, and refutes wrong ones by raising our incarnation.
//
// A record with another boot id is from our own earlier process, or from another node with our id
// (a namesake). If it has our address, we assume an earlier process and refute it. Otherwise we
// ping its address. If a namesake answers, the newcomer falls silent, or the node with the higher
// boot id if neither is new. A namesake that is also configured with our address is detected
// because it keeps raising its incarnation above ours.

void Gossip::on_own_record(Instant now, const NodeRecord& record) {
  if (record.boot == self_.boot) {
    if (record.status == NodeStatus::kAlive || record.incarnation < self_.incarnation) return;
    // Other nodes suspect this node or believe it dead, so this node may be the slow one.
    if (record.status != NodeStatus::kLeft) worsen(1);
    return exceed(record.incarnation);
  }
  // A record that we have already refuted may still circulate for a while.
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
  if (now >= contest_->deadline) {  // no node with our id has answered, so we keep the id
    exceed(contest_->other.incarnation);
    return contest_.reset();
  }
  if (now >= contest_->ask_again) ask_namesake(now);
}

void Gossip::on_namesake(Instant now, std::string_view from, const GossipPacket& packet) {
  const NodeRecord& other = packet.sender;
  if (other.boot == self_.boot) {  // we sent this packet: our own address is among the seeds
    if (!pull_ || packet.head.kind != GossipKind::kPull || packet.head.number != pull_->number)
      return;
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
  // Answer any packet but an ack, so that the other node learns that its id is taken.
  if (packet.head.kind != GossipKind::kAck) {
    send(from, {GossipKind::kAck, packet.head.number, self_.id, {}});
  }
}

void Gossip::exceed(std::uint32_t incarnation) {
  self_.incarnation = std::max(self_.incarnation, incarnation);
  // Do not wrap around. Only a bogus record can drive the incarnation to its maximum.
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
// Fetches another node's records page by page: to join through a seed, to rejoin after a partition,
// and in a periodic sync that repairs lost updates.
//
// An unanswered request is repeated. Each page begins after the last id of the previous one, and an
// empty page ends the list. A joining node fetches all pages at once. The periodic sync fetches one
// page every few seconds from a random node, so its traffic does not grow with the cluster.

// Requests all records from one node that this node has no contact with: a seed, or a node that is
// believed dead. This is how a node joins the cluster, and how a partition heals.
void Gossip::meet(Instant now) {
  const bool alone = nodes_.live() == 0;
  const bool lost = std::ranges::any_of(nodes_.dead(), [](const GossipNode* node) {
    return node->record.status == NodeStatus::kDead;
  });
  // A node without a Redis must keep trying the seeds often while it knows no live member
  // (`no_member`). Members that have all restarted have forgotten this node, and will not contact
  // it. `lost` does not cover that case if the members stopped cleanly.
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
  if (!alone) return;
  // Any seed may be down, so a node that knows nobody also asks the next few for their first page.
  const auto turn = seed_turn_;
  std::vector<std::string> asked = {pull_->to};
  while (asked.size() < kSeedsAtOnce) {
    std::optional<std::string> seed = unmet_seed();
    if (!seed || std::ranges::count(asked, *seed) != 0) break;
    send(*seed, {GossipKind::kPull, ++numbers_, {}, {}});
    asked.push_back(std::move(*seed));
  }
  seed_turn_ = turn;
}

// Returns the next seed, skipping this node and the nodes that are known to be alive.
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
  // A repeated request keeps its number, so that a slow answer to the first one still counts.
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
  // If the sender was unknown to us or believed dead (`stranger`), it may know other nodes that we
  // are missing. So fetch its records too.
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
  const bool more = end > pull_->after;  // an empty page ends the list
  if (!pull_->whole) page_after_ = more ? end : std::string();
  if (!pull_->whole || !more) return pull_.reset();
  pull_->after = end;
  pull_->asked = 0;
  pull_->asked_max = kAskedMax;
  ask_page(now);
}

}  // namespace azimuth
