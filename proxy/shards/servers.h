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
  size_t index = 0;  // dense, from 0
  // The server's shard in the current map; null if the server has left the cluster.
  const Shard* shard = nullptr;
  bool has_slots = false;
  bool full = false;  // The server refused the last connection because of `maxclients`.
  // For a primary, its replicas that are online and have not diverged.
  std::vector<Server*> replicas;
  Server* read_replica = nullptr;  // The replica that serves this node's reads, or null.
  uint64_t deposed_ms = 0;         // when it last failed, moved, or lost all its slots
  uint64_t moved_ms = 0;           // when it last changed its address
  uint64_t retry_at_ms = 0;  // The earliest time to connect again; 0 if the last attempt succeeded.
  uint64_t lost_ms = 0;      // When this slot owner stopped serving (lost_shards.h); otherwise 0.
  Outage refusing;
  ShardCounts::Counts counts;  // since the last tick
  // For a primary, a sample of the reads that its replica has served.
  ReadSample sample{std::random_device()()};
  WriteFate writes;
  uint64_t writes_asked_ms = 0;  // when INFO was last asked for `writes`
  bool asking_for_writes = false;

  bool unreachable() const { return retry_at_ms != 0; }
  // Returns the time up to which connections to this server may be dead. If the server serves slots
  // again, only connections to its former address are suspect.
  uint64_t given_up_ms() const { return has_slots && online ? moved_ms : deposed_ms; }
};

// Orders servers by index, which is deterministic, unlike pointer order. Null comes first.
struct ServerOrder {
  bool operator()(const Server* a, const Server* b) const {
    return b != nullptr && (a == nullptr || a->index < b->index);
  }
};

class Servers {
 public:
  // Reads use replicas in `zone`. If a shard has several there, `salt` picks one.
  explicit Servers(std::string zone = {}, size_t salt = 0) : zone_(std::move(zone)), salt_(salt) {}

  void set_map(std::shared_ptr<const ShardMap> map, uint64_t now_ms);
  // Forgets the servers that have left the map kGoneMs ago, except those that are still `in_use`.
  static constexpr uint64_t kGoneMs = 600'000;
  void forget_gone(uint64_t now_ms, const std::function<bool(const Server&)>& in_use);
  // Null while no server has any slot. A slot without an owner is given to some primary, whose
  // view may be newer. kSlotCount stands for no slot, and gives the home server.
  Server* owner(uint16_t slot) const { return owners_[slot < kSlotCount ? slot : home_slot_]; }
  const std::vector<Server*>& owners() const { return owners_; }
  // Sets the home server, which answers commands without keys, to the owner of `slot`.
  void set_home(uint16_t slot) {
    home_slot_ = slot;
    ++version_;
  }
  // Whether the map has had slots without an owner for `duration_ms`, or from the start.
  bool has_gap_for(uint64_t duration_ms, uint64_t now_ms) const {
    return !whole_ && (gap_since_ms_ == 0 || now_ms - gap_since_ms_ >= duration_ms);
  }
  // Returns the lowest slot of each primary in ascending order, or {0} while no primary is known. A
  // command for all shards is addressed to these slots instead of to servers, so that it follows a
  // failover just as a command with a key does.
  const std::vector<uint16_t>& first_slots();
  // Returns all known servers by node id.
  std::map<std::string, Server>& all() { return servers_; }

  // Returns the server that a redirect from `asked` names, or null if it is not in the map. A
  // script can forge a redirect, so following an unknown address could leak a password.
  Server* named_by(const Redirect& redirect, const Server& asked);
  void move(uint16_t slot, Server& to);
  // Discards the slot owners learnt from redirects, and restores those of the map.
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
  std::vector<uint16_t> first_slots_;  // A cache for first_slots(); empty when invalid.
  uint64_t gap_since_ms_ = 0;          // When the map last stopped covering all slots.
  uint32_t version_ = 0;
  uint16_t home_slot_ = 0;
  bool whole_ = false;
  bool moved_ = false;  // `owners_` differs from the map
};

}  // namespace azimuth::shards
