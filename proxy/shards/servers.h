// The cluster's servers as one worker knows them, and the owner of each slot: the slot map from the
// control thread, corrected by the redirects that this worker has seen since.
//
// Invariant: a Server is never moved or freed, so it may be kept as a pointer. A server that has
// long left the cluster is forgotten, and its object and index go to the next new server. This code
// does no I/O.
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

// One worker's state for one server. Times are milliseconds of the worker's clock.
struct Server : ShardServer {
  size_t index = 0;  // Servers are numbered from 0 without gaps, so this can index arrays.
  // The server's shard in the current map; null if the server has left the cluster.
  const Shard* shard = nullptr;
  bool has_slots = false;
  bool full = false;  // The server refused the last connection because of `maxclients`.
  // For a primary, its replicas that are online and have not failed to apply a write.
  std::vector<Server*> replicas;
  Server* read_replica = nullptr;  // The replica that serves this node's reads, or null.
  // When the server last failed, changed its address, or lost all its slots.
  uint64_t deposed_ms = 0;
  uint64_t moved_ms = 0;     // When the server last changed its address.
  uint64_t retry_at_ms = 0;  // The earliest time to connect again; 0 if the last attempt succeeded.
  uint64_t lost_ms = 0;      // When this slot owner stopped serving (lost_shards.h); otherwise 0.
  // When the server last lost its mark as failed, or this node last got back to the majority of the
  // primaries, since it may have missed a mark. 0 if neither has happened.
  uint64_t back_ms = 0;
  // The state of the hold on a new primary's writes (new_primaries.h).
  struct Promotion {
    bool unseen = false;  // The server has got its first slots, and no hold has begun yet.
    bool asking = false;
    uint64_t hold_until_ms = 0;
  } promotion;
  Outage refusing;
  ShardCounts::Counts counts;  // The metrics counted since the worker's last periodic tick.
  // For a primary, a sample of the reads that its replica has served.
  ReadSample sample{std::random_device()()};
  WriteFate writes;
  uint64_t writes_asked_ms = 0;  // When INFO was last sent to update `writes`.
  bool asking_for_writes = false;

  bool unreachable() const { return retry_at_ms != 0; }
  // Connections to this server that were opened up to the returned time may be dead. If the server
  // currently serves slots, only connections to its former address are suspect.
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
  // forget_gone() forgets the servers that left the slot map at least this long ago, except those
  // that are still `in_use`.
  static constexpr uint64_t kGoneMs = 600'000;
  void forget_gone(uint64_t now_ms, const std::function<bool(const Server&)>& in_use);
  // Returns the primary that owns `slot`, or null while no server has any slot. For a slot without
  // an owner, returns an arbitrary primary, which may know of a newer owner. For kSlotCount (no
  // slot), returns the home server (see set_home()).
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
  bool writes_need_replicas() const { return map_ != nullptr && map_->writes_need_replicas; }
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

  // Returns a number that changes whenever a slot's calls begin to take another connection. A
  // client must then wait for its outstanding calls, or later ones could overtake them.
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
