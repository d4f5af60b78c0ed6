// Whole states by pages: joining through a seed, meeting again after a partition, and a slow round
// through everybody's records that mends what was lost.
//
// A page is asked for by number, again until it comes; the id that it ends with begins the next,
// and an empty one ends the row. A joiner asks for all pages in a row. The slow round takes one
// page every few seconds, from a random node: its cost does not grow with the number of nodes, only
// its length does.
#include <algorithm>
#include <utility>

#include "health/gossip/gossip.h"

namespace azimuth {
namespace {

constexpr Duration kSlowRound = seconds(3);
constexpr unsigned kAskedMax = 5;
// Unmet seeds are tried this much more seldom once we are among others.
constexpr std::int64_t kSeedPatience = 5;

}  // namespace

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
