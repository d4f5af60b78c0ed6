// The facts about one node, which gossip spreads to all other nodes. Pure.
//
// A member is a node with a Redis. A witness only votes. A client node has neither a Redis nor a
// vote.
#pragma once

#include <cstdint>
#include <string>

#include "health/base/copy_needs.h"
#include "health/base/impairment.h"

namespace azimuth {

enum class NodeStatus : std::uint8_t { kAlive, kSuspect, kDead, kLeft };

// The bits of a record's flags by which releases up to 0.5.0 announced their features. Each
// constant includes those before it. Releases 0.5.0 and 0.6.0 still read these bits, so they must
// be sent.
inline constexpr std::uint32_t kFeaturesOf030 = 256U | 8192U | 262144U | 1048576U;
inline constexpr std::uint32_t kFeaturesOf040 = kFeaturesOf030 | 67108864U;
inline constexpr std::uint32_t kFeaturesOf050 = kFeaturesOf040 | 65536U | 134217728U;

// A node's description of itself. Other nodes may affect only `status` and `incarnation`. In the
// comments below, "it" is the described node, and "its release" is its version of azimuth.
struct NodeRecord {
  std::string id, zone, region;  // at most kNameBytesMax each
  // "host:port" of its peer endpoint, UDP and TCP; at most kGossipAddressBytesMax.
  std::string address;
  std::uint64_t boot = 0;         // differs at each start of its process
  std::uint32_t incarnation = 0;  // raised to refute a suspicion
  std::uint32_t version = 0;      // raised when anything below changes
  NodeStatus status = NodeStatus::kAlive;
  bool member = true;  // has a Redis
  bool wants_vote = true;
  bool has_state = false;
  bool redis_ready = false, redis_empty = true;
  bool readable = false;      // a replica that is in sync: may serve reads
  bool counts_reads = false;  // its Redis evicts keys by LRU or LFU
  bool hasty = false;         // its clock is ahead of the primary's, so keys expire too early there
  // Its Redis may lack the cluster's latest ACL users, so no reads are sent there.
  bool outdated = false;
  // The leader has verified that this node's Redis has the same ACL users as the primary.
  bool users_alike = false;
  bool direct_clients = false;  // clients bypass azimuth to use its Redis (direct_clients.h)
  bool sentinels = false;       // Sentinels are connected to its Redis
  bool members_differ = false;  // it leads, and has found members with other users or settings
  bool has_left = false;        // `azimuth leave` has dissolved its cluster
  // No cluster exists yet, and the node forwards requests to the external Redis that the cluster is
  // going to take over from (health/operations/takeover.h).
  bool forwards = false;
  std::uint32_t bootstrap_expect = 1;
  bool redis_loading = false;  // its Redis is reading its data at this moment
  std::uint64_t epoch = 0;     // the epoch that the node follows or leads
  std::string leader;          // the leader of `epoch`, as far as the node knows
  std::string replid;          // the replication id of its Redis
  std::uint64_t offset = 0;    // the replication offset that its Redis has applied
  // The local port to which the node's Redis connects in order to replicate from the primary of
  // `epoch`. The value is 0 if the node announces no port.
  std::uint16_t replica_port = 0;
  // Only a leader sets these two fields. They are meant for nodes that save no cluster state.
  // `begin` is the replication offset at which the leader's epoch began. `after` is the earlier
  // epoch whose data the leader's epoch continues, or 0 if there is none.
  std::uint64_t begin = 0, after = 0;
  std::uint32_t founding = 0;  // the random id of its cluster (GroupState); 0 if none yet
  std::uint32_t release = 0;   // its Redis's version (release_number); 0 if unknown
  // Says where the node serves clients, in the format of proxy/base/directory.h. Gossip does not
  // parse this text. `listing` and `address` together have at most kGossipAddressBytesMax bytes.
  std::string listing = {};
  std::uint32_t lease_ms = 0;  // its cluster.lease_ms, if it has a Redis; 0: not known
  bool diverged = false;       // its Redis has failed to apply a write (LocalRedis)
  bool was_busy = false;       // its Redis has lately stalled as the primary (LocalRedis)
  // The properties of its Redis that decide whether one Redis can load a full resync from another.
  // They are set only if its Redis is the primary, is `diverged`, or has a low `databases` setting.
  CopyNeeds needs = {};
  bool aof_pending = false;        // no write reaches its append-only file yet (LocalRedis)
  bool needs_checkpoints = false;  // its Redis saves its data (LocalRedis::persists)
  bool keeps_nothing = false;      // its Redis is known to save nothing
  Impairment impairment = {};
  // How long a save to its data_dir takes, in tenths of a second, if its disk is slow; otherwise 0.
  std::uint8_t slow_save_tenths = 0;
  // Only a leader sets this. It is the epoch since which no change of primary has lost a write
  // (GroupView::lossless_from).
  std::uint64_t lossless_from = 0;
  bool keeps_history = false;  // it saves the cluster's history (health/history)
  bool leases_reads = false;   // its release has read leases (health/replication/read_leases.h)
  // The next three fields are valid if this is set. Releases up to 0.6.0 neither send nor forward
  // them.
  bool tells_disk = false;
  bool has_aof = false;           // its Redis has an append-only file
  bool syncs_each_write = false;  // as in LocalRedis
  // A listener asks for `quorum` writes or `strong` reads, or clients send them regularly.
  bool needs_quorum = false;
  // Its release uses the cluster's values (health/config/cluster_values.md). The next three fields
  // are valid if this is set. Releases up to 0.6.0 neither send nor forward them.
  bool takes_values = false;
  bool splits = false;             // it has partition = "merge" in force
  bool has_unmerged = false;       // it has writes that are still to be merged into the primary
  std::uint32_t values_stamp = 0;  // a hash of the values that it uses; 0 if there are none
  std::uint32_t features = kFeaturesOf050;  // a subset of those bits

  // Whether the node's release is older than 0.5.0, and so cannot be in one cluster with this one.
  // A record that such a node has forwarded looks the same, because it drops unknown flags.
  bool is_refused() const { return (features & ~kFeaturesOf040) == 0; }
  unsigned release_major() const { return release >> 8U & 0xFFU; }
  bool lives() const { return status == NodeStatus::kAlive || status == NodeStatus::kSuspect; }
  bool takes_part() const { return member || wants_vote; }  // false for a client node
  friend bool operator==(const NodeRecord&, const NodeRecord&) = default;
};

}  // namespace azimuth
