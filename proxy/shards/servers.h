// The cluster's servers as one worker knows them, and the owner of each slot: the control thread's
// map, corrected by the redirects that this worker has seen since.
//
// Invariant: a Server is never moved or freed, so it may be kept as a pointer. One that has long
// left the cluster is forgotten, and its object and index go to the next new server. Without I/O.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "proxy/base/shard_counts.h"
#include "proxy/shards/write_fate.h"
#include "router/read_sample.h"
#include "router/shard_map.h"
#include "router/slots.h"
#include "router/transient.h"

namespace azimuth::shards {

// Times are milliseconds of the worker's clock.
struct Server : ShardServer {
  size_t index = 0;              // dense, from 0
  const Shard* shard = nullptr;  // in the present map; null: it has left the cluster
  bool has_slots = false;
  bool full = false;  // it has turned the last connection away because of its `maxclients`
  std::vector<Server*> replicas;   // of a primary: those that are online
  Server* read_replica = nullptr;  // the one of them that this node reads at
  uint64_t deposed_ms = 0;         // when it last failed, moved, or lost all its slots
  uint64_t moved_ms = 0;           // when it last changed its address
  uint64_t retry_at_ms = 0;        // no connection is tried before; 0: the last one stood
  uint64_t lost_ms = 0;            // since when it has slots and cannot serve (lost_shards.h); or 0
  Outage refusing;
  ShardCounts::Counts counts;                 // since the last tick
  ReadSample sample{std::random_device()()};  // of a primary: the reads at its replica
  WriteFate writes;
  uint64_t writes_asked_ms = 0;  // when INFO was last asked for `writes`
  bool asking_for_writes = false;

  bool unreachable() const { return retry_at_ms != 0; }
  // Connections that were made up to this time may lead nowhere. A server that serves slots again
  // is trusted again, though not at a former address.
  uint64_t given_up_ms() const { return has_slots && online ? moved_ms : deposed_ms; }
};

// An order that is the same in each run, unlike that of addresses. Null comes first.
struct ServerOrder {
  bool operator()(const Server* a, const Server* b) const {
    return b != nullptr && (a == nullptr || a->index < b->index);
  }
};

class Servers {
 public:
  // Replicas in `zone` are read. Where a shard has several there, `salt` picks one.
  explicit Servers(std::string zone = {}, size_t salt = 0) : zone_(std::move(zone)), salt_(salt) {}

  void set_map(std::shared_ptr<const ShardMap> map, uint64_t now_ms);
  // Forgets the servers that have left the map kGoneMs ago, except those that are still `in_use`.
  static constexpr uint64_t kGoneMs = 600'000;
  void forget_gone(uint64_t now_ms, const std::function<bool(const Server&)>& in_use);
  // Null while no server has any slot. A slot without an owner is given to some primary, whose
  // view may be newer. kSlotCount stands for no slot, and gives the home server.
  Server* owner(uint16_t slot) const { return owners_[slot < kSlotCount ? slot : home_slot_]; }
  const std::vector<Server*>& owners() const { return owners_; }
  // `slot` is one of the home server's.
  void set_home(uint16_t slot) {
    home_slot_ = slot;
    ++version_;
  }
  // Some slots have had no owner in the map for so long, or from the start.
  bool has_gap_for(uint64_t duration_ms, uint64_t now_ms) const {
    return !whole_ && (gap_since_ms_ == 0 || now_ms - gap_since_ms_ >= duration_ms);
  }
  // The lowest slot of each primary, ascending; {0} while none is known. A command for all shards
  // is addressed to these, and so follows a failover like any other.
  const std::vector<uint16_t>& first_slots();
  // By id.
  std::map<std::string, Server>& all() { return servers_; }

  // The server that a redirect from `asked` names. Null if the map has none such: a script can
  // forge a redirect, and no password may follow it out of the cluster.
  Server* named_by(const Redirect& redirect, const Server& asked);
  void move(uint16_t slot, Server& to);
  // Returns to what the map says.
  void forget_moves();

  // Changes whenever a slot's calls begin to take another connection. A client must then wait for
  // its outstanding calls, or later ones could overtake them.
  uint32_t version() const { return version_; }
  void note_new_route() { ++version_; }

 private:
  Server& add(const std::string& id);
  void enter(const ShardServer& listed, const Shard& shard, uint64_t now_ms);
  void link_replicas(const Shard& shard);
  void assign_slots();

  const std::string zone_;
  const size_t salt_;
  std::shared_ptr<const ShardMap> map_;
  std::map<std::string, Server> servers_;
  std::vector<std::map<std::string, Server>::node_type> forgotten_;
  std::vector<Server*> owners_ = std::vector<Server*>(kSlotCount);
  std::vector<uint16_t> first_slots_;  // empty: to be computed
  uint64_t gap_since_ms_ = 0;          // when the map last ceased to be whole
  uint32_t version_ = 0;
  uint16_t home_slot_ = 0;
  bool whole_ = false;
  bool moved_ = false;  // `owners_` differs from the map
};

}  // namespace azimuth::shards
