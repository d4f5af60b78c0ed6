// Gossip's table of the other nodes, with the order of probes (the ring) and the queue of records
// that still have to be spread.
//
// Invariants: the ring holds exactly the known nodes. A node is in the queue at most once. The
// queue holds no copies, so a packet always carries the current record. Pointers to a node stay
// valid until the node is forgotten. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "conf/instant.h"
#include "health/base/lookup.h"
#include "health/base/round_trip.h"
#include "health/gossip/clock_sight.h"
#include "health/gossip/gossip_packet.h"

namespace azimuth {

struct Suspicion {
  Instant begun;
  // The suspect is not declared dead before this time. Each confirmation by another node shortens
  // the suspicion, so this lower bound leaves time to ping the suspect once more.
  Instant not_before{};
  Duration least, most;
  unsigned wanted = 0;
  // The ids of the nodes that have reported this suspicion. Each one after the first is a
  // confirmation.
  std::vector<std::string> accusers;
  unsigned asked = 0;  // how many pings next_question() has triggered

  Instant deadline() const;
  // When to ping the suspect again, in case this node has missed its refutation. The pings are due
  // after 1/2, 3/4 and 7/8 of the suspicion time. Returns kNever after the third.
  Instant next_question() const;
  // Adds an accuser. Returns false if it is already listed, or if the list is full.
  bool accuse(const std::string& accuser);
};

struct GossipNode {
  NodeRecord record;
  Instant since;      // when the node got its current status
  Instant heard{-1};  // when any packet last arrived from the node
  // When we last sent our outdated record of the node to that node, to have the record refuted.
  Instant told{-1};
  Instant pinged{-1};  // when the node was last pinged outside the probe order
  PingRecord pings;
  ClockSight clock;
  // How many failed probes in a row were ignored because other packets arrived from the node.
  unsigned excused = 0;
  std::optional<Suspicion> suspicion;  // set while the node's status is kSuspect

  std::vector<std::string> accusers() const {
    return suspicion ? suspicion->accusers : std::vector<std::string>();
  }

 private:
  friend class GossipNodes;
  unsigned sends_ = 0;
  // The sequence number of the node's entry in the queue of records to spread; 0 if not queued.
  std::uint64_t queued_ = 0;
};

// SplitMix64. It is good enough to spread load, and is not used for secrets.
class GossipRandom {
 public:
  void stir(std::uint64_t bits) { state_ ^= bits; }
  std::uint64_t next();
  std::uint64_t below(std::uint64_t end) { return end == 0 ? 0 : next() % end; }

 private:
  std::uint64_t state_ = 0;
};

class GossipNodes {
 public:
  GossipNode* find(std::string_view id) { return find_in(nodes_, id); }
  const GossipNode* find(std::string_view id) const { return find_in(nodes_, id); }
  // Returns null if the table already holds kGossipNodesMax nodes.
  GossipNode* add(const NodeRecord& record, Instant now, GossipRandom& random);
  // Forgets the nodes that died or left earlier than `before`.
  void forget(Instant before);

  // Returns the next live node that `wanted` accepts, or null. This is SWIM's round robin over a
  // shuffled list, so each node comes up at least once in two rounds.
  template <class Wanted>
  GossipNode* next_turn(GossipRandom& random, Wanted wanted) {
    for (std::size_t tried = 0; tried < ring_.size(); ++tried) {
      if (turn_ >= ring_.size()) shuffle(random);
      GossipNode* node = ring_[turn_++];
      if (node->record.lives() && wanted(*node)) return node;
    }
    return nullptr;
  }
  // Returns up to `count` different nodes that `wanted` accepts, chosen at random.
  template <class Wanted>
  std::vector<GossipNode*> pick(GossipRandom& random, std::size_t count, Wanted wanted) {
    std::vector<GossipNode*> picked;
    // Consecutive nodes from a random start are random enough, as the ring is shuffled each round.
    const std::size_t from = random.below(ring_.size());
    for (std::size_t i = 0; i < ring_.size() && picked.size() < count; ++i) {
      GossipNode* node = ring_[(from + i) % ring_.size()];
      if (wanted(*node)) picked.push_back(node);
    }
    return picked;
  }

  // Queues the node's record to be spread, and resets its count of sends.
  void enqueue(GossipNode& node);
  // Fills the packet with queued records, the least often sent first, skipping the node `except`. A
  // record leaves the queue after `sends_max` sends.
  void fill(GossipPacketWriter& writer, unsigned sends_max, std::string_view except);

  // Always change a status through this method, which keeps suspects() and dead() up to date.
  void set_status(GossipNode& node, NodeStatus status, Instant now);
  std::size_t live() const { return nodes_.size() - dead_.size(); }
  std::size_t size() const { return nodes_.size(); }
  const std::map<std::string, GossipNode, std::less<>>& all() const { return nodes_; }
  const std::vector<GossipNode*>& suspects() const { return suspects_; }
  const std::vector<GossipNode*>& dead() const { return dead_; }

 private:
  // An entry in the queue of records to spread. Entries sort by their number of sends, lowest
  // first. Among equals, the newest entry comes first.
  using Queued = std::tuple<unsigned, std::uint64_t, GossipNode*>;

  static Queued key(GossipNode& node) { return {node.sends_, ~node.queued_, &node}; }
  void shuffle(GossipRandom& random);
  void unqueue(GossipNode& node);

  std::map<std::string, GossipNode, std::less<>> nodes_;
  std::vector<GossipNode*> ring_;
  std::size_t turn_ = 0;
  std::vector<GossipNode*> suspects_, dead_;
  std::set<Queued> queue_;
  std::uint64_t queued_last_ = 0;
};

}  // namespace azimuth
