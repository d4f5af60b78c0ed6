#include "health/gossip/gossip_nodes.h"

#include <algorithm>
#include <cmath>

#include "conf/limits.h"

namespace azimuth {
namespace {

// A packet counts as full once this many records have failed to fit.
constexpr unsigned kMissesMax = 3;

constexpr unsigned kQuestionsMax = 3;

// Returns how long a suspect has to refute (Lifeguard, section IV.B). The time starts at `most`,
// shrinks with the logarithm of `confirmations`, and reaches `least` at `wanted` confirmations.
Duration suspicion_time(Duration least, Duration most, unsigned wanted, unsigned confirmations) {
  if (wanted == 0 || confirmations >= wanted || most <= least) return least;
  const double share = std::log(confirmations + 1.0) / std::log(wanted + 1.0);
  const double ms = static_cast<double>(most.ms) - static_cast<double>((most - least).ms) * share;
  return milliseconds(std::max(least.ms, static_cast<std::int64_t>(ms)));
}

}  // namespace

Instant Suspicion::deadline() const {
  const auto confirmations = static_cast<unsigned>(accusers.empty() ? 0 : accusers.size() - 1);
  return later_of(begun + suspicion_time(least, most, wanted, confirmations), not_before);
}

Instant Suspicion::next_question() const {
  if (asked == kQuestionsMax) return kNever;
  const std::int64_t whole_ms = (deadline() - begun).ms;
  return begun + milliseconds(whole_ms - (whole_ms >> (asked + 1)));
}

bool Suspicion::accuse(const std::string& accuser) {
  if (accusers.size() >= kGossipAccusersMax || is_in(accuser, accusers)) return false;
  accusers.push_back(accuser);
  return true;
}

std::uint64_t GossipRandom::next() {
  state_ += 0x9E3779B97F4A7C15U;
  std::uint64_t mixed = state_;
  mixed = (mixed ^ (mixed >> 30U)) * 0xBF58476D1CE4E5B9U;
  mixed = (mixed ^ (mixed >> 27U)) * 0x94D049BB133111EBU;
  return mixed ^ (mixed >> 31U);
}

GossipNode* GossipNodes::add(const NodeRecord& record, Instant now, GossipRandom& random) {
  if (nodes_.size() >= kGossipNodesMax) return nullptr;
  GossipNode& node = nodes_[record.id];
  node.record = record;
  node.record.status = NodeStatus::kAlive;
  node.since = now;
  // Insert at a random place, so that nodes that join together are not all probed at the same time.
  ring_.push_back(&node);
  std::swap(ring_.back(), ring_[random.below(ring_.size())]);
  return &node;
}

void GossipNodes::forget(Instant before) {
  for (GossipNode* node : std::vector(dead_)) {
    if (node->since >= before) continue;
    unqueue(*node);
    std::erase(dead_, node);
    std::erase(ring_, node);
    nodes_.erase(nodes_.find(node->record.id));
  }
}

void GossipNodes::enqueue(GossipNode& node) {
  unqueue(node);
  node.sends_ = 0;
  node.queued_ = ++queued_last_;
  queue_.insert(key(node));
}

void GossipNodes::fill(GossipPacketWriter& writer, unsigned sends_max, std::string_view except) {
  std::vector<GossipNode*> told;
  unsigned misses = 0;
  for (const Queued& queued : queue_) {
    GossipNode* node = std::get<GossipNode*>(queued);
    if (node->record.id == except) continue;
    if (writer.add(node->record, node->accusers())) {
      told.push_back(node);
    } else if (++misses == kMissesMax) {
      break;
    }
  }
  for (GossipNode* node : told) {
    const std::uint64_t place = node->queued_;
    unqueue(*node);
    if (++node->sends_ >= sends_max) continue;
    node->queued_ = place;
    queue_.insert(key(*node));
  }
}

void GossipNodes::set_status(GossipNode& node, NodeStatus status, Instant now) {
  if (node.record.status == NodeStatus::kSuspect) std::erase(suspects_, &node);
  if (!node.record.lives()) std::erase(dead_, &node);
  node.record.status = status;
  node.since = now;
  if (status != NodeStatus::kSuspect) node.suspicion.reset();
  if (status == NodeStatus::kSuspect) suspects_.push_back(&node);
  if (!node.record.lives()) dead_.push_back(&node);
}

void GossipNodes::shuffle(GossipRandom& random) {
  for (std::size_t i = ring_.size(); i > 1; --i) std::swap(ring_[i - 1], ring_[random.below(i)]);
  turn_ = 0;
}

void GossipNodes::unqueue(GossipNode& node) {
  if (node.queued_ == 0) return;
  queue_.erase(key(node));
  node.queued_ = 0;
}

}  // namespace azimuth
