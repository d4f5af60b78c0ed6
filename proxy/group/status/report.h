// The structs in which a node reports on itself and its cluster, for /status, /metrics, /readyz and
// the status page. They are plain values, which the control thread fills in.
//
// Large because ClusterReport has a member for each field of /status.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/consistency.h"
#include "conf/names.h"
#include "conf/position.h"
#include "health/base/impairment.h"
#include "health/base/why.h"
#include "health/config/messages.h"
#include "health/history/record.h"
#include "health/operations/direct_clients.h"
#include "health/operations/findings.h"
#include "health/operations/node_setup.h"
#include "health/redis/redis_pilot.h"
#include "health/redis/redis_probe.h"
#include "health/replication/catch_up.h"
#include "health/replication/copy_queue.h"
#include "health/replication/lease_lack.h"
#include "health/replication/long_step.h"
#include "health/shards/placement_report.h"
#include "proxy/base/shard_counts.h"
#include "proxy/merge/progress.h"
#include "proxy/peer/link_traffic.h"
#include "proxy/peer/peer_node.h"
#include "router/shard_map.h"

namespace azimuth {

enum class NodeRole : uint8_t {
  kNone,  // the role is hidden, because the user may not run INFO
  kPrimary,
  kReplica,
  kWitness,
  kSidecar,   // a client node, which has neither a Redis nor a vote
  kFollower,  // a node whose settings have a [follow] or [shards] section
  kRemoved,
  kUnknown,  // a voter that has not been heard from since this node started
  kMember,   // only on the status page: a member that is down
  kProxy,    // only on the status page: a node outside a cluster
};
inline constexpr std::array<std::string_view, 10> kNodeRoleNames = {
    "",         "primary", "replica", "witness", "sidecar",
    "follower", "removed", "unknown", "member",  "proxy"};
inline std::string_view to_string(NodeRole role) { return name_of(kNodeRoleNames, role); }

// The primary's view of a replica for back-pressure: the lag that the replica reported, and how
// much that delays writes (health/replication/back_pressure.h).
struct MemberPressure {
  std::string standing;  // the name of the replica's ReplicaStanding, such as "catching-up"
  uint64_t lag_bytes = 0;
  int64_t lag_ms = 0;
  double position =
      0;  // how far the lag is between causing no write delay (0) and the full delay (1)
  double weight = 1;
  int64_t age_ms = 0;  // the age of the oldest write that the replica lacks
};

struct MemberStatus {
  std::string id, zone, region;
  NodeRole role = NodeRole::kNone;
  bool alive = false;
  bool ready = false;
  Position position;
  uint64_t lag_bytes = 0;                       // how far the member is behind the primary
  std::optional<MemberPressure> pressure = {};  // set for replicas, on the primary's node only
  // The reason why /readyz/synced fails although Redis may be in sync, for example that the node
  // has no vote yet. It is set only in the reporting node's own entry.
  std::string not_counted = {};
  // The round-trip time from the reporting node to this member. It is unset for the reporting node
  // itself, and for dead or unmeasured members.
  std::optional<int64_t> round_trip_ms = {};
  // Whether the member's network is slow or lossy. `avoided` is set only for members in the worst
  // affected zone (see avoided_members).
  Impairment impairment = {};
  bool aof_pending = false;  // the replica will be `ready` once it has rewritten its AOF
};

// Returns the name that /status and /metrics use for the impairment's cause. Returns "none" if the
// member is not impaired.
std::string_view cause_name(const Impairment& impairment);

// A witness: a node that votes but has no Redis.
struct WitnessStatus {
  std::string id, zone, region;
  bool alive = false;
  std::optional<int64_t> round_trip_ms = {};  // measured from the reporting node, if known
};

// One counter of the datagrams or links between nodes; see proxy/peer.
struct NamedCount {
  std::string name;
  uint64_t count = 0;
};

// When an operator's request has failed, /status shows this prefix followed by the reason.
inline constexpr std::string_view kWishRefused = "refused: ";

// A member's progress in migrating from an external Redis, the "source"
// (takeover/takeover_driver.h).
struct SourceReport {
  std::string address;
  std::string stage;     // the name of a TakeoverStage, or "over" after the migration
  std::string text;      // a description of the stage for operators
  bool fails = false;    // a problem at the source blocks progress, and `text` names it
  std::string obstacle;  // why `azimuth takeover` would be refused; empty if it may be tried
  bool copied = false;   // this member's Redis has a whole copy, and the stage is not "over"

  friend bool operator==(const SourceReport&, const SourceReport&) = default;
};

// The traffic in one direction between this node and a peer.
struct WayReport {
  std::array<uint64_t, kLinkKinds> plain{}, wire{};  // bytes before and after zstd, by LinkKind
  double zstd_seconds = 0;
};

// The traffic on this node's links to one peer, summed over all workers.
struct PeerReport {
  std::string node, zone;
  int64_t packed_links = 0;   // links on which this node compresses
  int64_t starved_links = 0;  // links on which this node lacks the memory to compress
  int64_t level = 0;          // the highest zstd level of the compressing links; 0 if none
  uint64_t skipped = 0;       // bytes sent uncompressed because they do not shrink
  uint64_t passed = 0;        // bytes sent uncompressed for lack of memory
  WayReport out = {}, in = {};
};

// Adds one worker's counters to `peers`. New peers are appended in the order of first contact.
void add_traffic(std::vector<PeerReport>& peers, const LinkTraffic& traffic);
// Removes the peers that are not in `living`, so that short-lived client nodes do not pile up.
void drop_departed(std::vector<PeerReport>& peers, const std::vector<PeerNode>& living);

// The syncs that this node's Redis has served and received. The report also covers the replication
// backlog, which lets a replica catch up without a full copy.
struct SyncsReport {
  // The full resyncs that this Redis serves to other replicas, and the totals of the syncs that it
  // has served.
  std::vector<CopyReport> copies;
  CopyQueue::Counts given;
  // The next fields describe this Redis's own sync as a replica: the one in progress, or else the
  // last one.
  CatchUpState state = CatchUpState::kNone;
  SyncHow how = SyncHow::kFull;
  std::string source, reason;
  CopyProgress progress;
  double seconds = 0;
  SyncCounts got;  // totals of all syncs received
  RedisNumbers redis;
};

// The part of the report that only a node in a cluster has.
struct ClusterReport {
  std::string name;
  std::vector<std::string> voters;
  std::vector<std::string> removed;  // the nodes that an operator has removed
  std::string primary_region;        // the region that an operator chose for the primary, if any
  std::vector<WitnessStatus> witnesses;
  std::map<std::string, std::string> addresses;  // each member's node-to-node address, by id
  uint64_t sidecars = 0;                         // the number of other live client nodes
  std::string switchover;  // outcome of the last switchover requested at this node
  std::string change;      // outcome of the last membership change requested here
  // A wish is an operator's request. Each pair holds a wish's id and its progress.
  std::vector<std::pair<std::string, std::string>> wishes;
  // The multi-line result of the last `azimuth align` at this node. That command gives all members
  // the primary's users and settings.
  std::string aligned;
  // How far this member's clock is ahead of the primary's. Unset if unknown, and on the primary.
  std::optional<int64_t> clock_ahead_ms;
  // An upper bound on this replica's staleness. Unset if unknown, and on the primary.
  std::optional<int64_t> lag_ms;
  // Why a `quorum` read at this node may miss an acknowledged write (I19). Empty if it cannot.
  std::string why_not_fresh;
  LeaseLack lease_lack = {};       // of this member's replica
  int64_t read_lease_wait_ms = 0;  // see LeaseGrantor::waited()
  uint32_t write_delay_us = 0;     // on the primary: the delay of each write due to back-pressure
  bool workers_are_limit = false;  // on the primary: see BackPressure::workers_are_limit()
  // Pairs of a member and the node that it replicates from. The primary's report lists all members.
  // A replica's report lists only that replica.
  std::vector<std::pair<std::string, std::string>> sources;
  // How often this node, as the primary, has told a replica to replicate from a different node.
  uint64_t source_changes = 0;
  // Notes on users and settings that differ between members, or are not shared.
  std::vector<config::Note> config;
  DirectClients direct;             // the clients that connect directly to this node's Redis
  std::vector<std::string> bypass;  // warnings about clients that bypass azimuth, at any member
  std::optional<SourceReport> source;
  std::vector<NamedCount> datagrams;
  // Statistics of the TCP links between nodes. The first three entries are gauges, and the others
  // are totals since the node started.
  std::vector<NamedCount> links;
  std::vector<PeerReport> peers;             // link traffic by peer
  std::optional<SyncsReport> syncs;          // set if this node has a Redis
  std::optional<merge::MergeReport> merges;  // set if this node has a Redis
  // When the certificate for links between nodes expires. It is unset if links use only the cluster
  // key.
  std::optional<int64_t> certificate_ends_unix_s;
  // The time after which the certificate's renewal counts as overdue.
  int64_t certificate_renew_by_unix_s = 0;
  // The ids of the cluster keys in the key file, and of the former keys that are still accepted.
  std::vector<std::string> keys, former_keys;
  // The reason why the primary role has not yet moved to the place that cluster.prefer names. It is
  // empty if no move is waiting, and on nodes other than the primary.
  std::string placing;
  // Whether the cluster would wait for an operator after a power cut. It is no fault of the running
  // cluster, so only `azimuth doctor` lists it among the findings.
  std::optional<Finding> power_cut = {};
  // The members' long steps. Those of other members may be five seconds old.
  StepsByMember steps = {};
  // Never null. The object is shared, because reports are copied often.
  std::shared_ptr<const history::Report> history = std::make_shared<history::Report>();
  // The result of Group::setups(). Never null, and shared for the same reason.
  std::shared_ptr<const NodeSetups> setups = std::make_shared<NodeSetups>();
};

// The part of the report that exists only in follow mode ([follow]), where Sentinel or a managed
// service handles failover.
struct FollowReport {
  struct Polled {
    std::string address;
    bool answers = false;
    std::string trouble;
  };
  std::string name;    // the master name in the Sentinels' configuration
  std::string replid;  // the current replication id
  bool holding = false;
  unsigned quorum_replicas = 0;
  std::vector<Polled> servers, sentinels;
};

// The part of the report that only a node in Redis Cluster mode has.
struct ShardsReport {
  struct Server {
    std::size_t shard = 0;  // the index of this server's shard in `slots`
    bool primary = false;
    // `endpoint` is "host:port", or the same as `id` if the server's port is unknown.
    std::string id, endpoint, address, zone;
    std::string trouble;  // why the server counts as down; empty if it is up
    ShardCounts::Counts counts;

    NodeRole role() const { return primary ? NodeRole::kPrimary : NodeRole::kReplica; }
  };

  std::vector<std::vector<SlotRange>> slots;  // the slot ranges of each shard
  std::vector<Server> servers;                // sorted by shard, with a shard's primary first
  std::size_t slots_served = 0;               // the number of slots whose primary is up
  std::string why;                            // why some slots are not served; empty if all are
  std::string near;  // the near primary's endpoint; empty if the home server checks logins
  // The error of each server whose poll failed, by endpoint. The server need not be in `servers`.
  std::map<std::string, std::string> troubles;
  PlacementReport placement;
};

// A Redis's memory use, number of keys, evictions, and keyspace hits and misses.
struct RedisUsage {
  uint64_t memory_bytes = 0;
  uint64_t memory_bytes_max = 0;                    // Redis's maxmemory; 0 means no limit
  uint64_t keys = 0;                                // summed over all databases
  uint64_t evicted_keys = 0, hits = 0, misses = 0;  // totals since Redis started
  std::string policy = {};                          // Redis's maxmemory-policy setting
};

// Parses INFO's default sections. Returns nothing if `info` is an error or lacks those sections.
std::optional<RedisUsage> read_usage(std::string_view info);

// The state of the local Redis at the last health probe.
struct RedisFacts {
  std::string address;
  std::optional<RedisStatus> status;  // unset if the requesting user may not see the status
  std::string reason;                 // why Redis is not up, or why writes fail
  bool loading = false;
  bool writes_fail = false;  // Redis is out of disk or memory
  std::string version, run_id, replid;
  // These two fields are set only for Valkey. In that case, `version` holds the Redis version that
  // Valkey reports for compatibility.
  std::string server_name, valkey_version;
  std::optional<RedisRole> role;  // unset until the node watches its Redis
  int64_t offset = -1;
  std::optional<RedisUsage> usage = {};
};

using UsageByServer = std::map<std::string, RedisUsage>;  // the key is the server's endpoint

struct ProcessFacts {
  uint64_t resident_bytes = 0;
  double cpu_seconds = 0;
  uint64_t open_files = 0;
  int64_t start_unix_time_s = 0;
};

// A certificate that this node presents to clients or to Redis.
struct CertificateExpiry {
  std::string use;  // where the certificate is used: "listen.N" or "redis"
  std::string file;
  int64_t ends_unix_s = 0;
  int64_t renew_by_unix_s = 0;  // the time after which renewal counts as overdue
};

struct NodeReport {
  std::string id, zone, region, version;
  NodeRole role = NodeRole::kNone;
  uint64_t epoch = 0;
  std::optional<std::string> primary;  // the id of the primary's node
  bool isolated = false;
  Reasons why;  // why there is no primary, or another problem for operators
  bool ready = false;
  Reasons not_ready_reason;      // shown by /readyz and to operators
  bool ready_for_reads = false;  // the node is ready, or is cut off but can read a replica
  bool draining = false;
  bool starting = false;        // the node is starting up, for five seconds at most
  bool admin_password = false;  // whether the [admin] settings have a password
  uint32_t workers = 0;
  std::string_view io;  // "epoll" or "io_uring"
  uint64_t uptime_s = 0;
  std::vector<std::string> listen;               // the addresses on which the node listens
  std::map<std::string, Durability> durability;  // by address, without the Sentinel ports
  std::optional<RedisFacts> redis;               // unset if this node has no Redis
  std::vector<CertificateExpiry> certificates;
  std::vector<MemberStatus> members;
  std::optional<ClusterReport> cluster;
  std::optional<FollowReport> follow;
  std::optional<ShardsReport> shards;
  // Each server's memory and key statistics. Filled only in follow mode and in Redis Cluster mode.
  UsageByServer usage;
  int64_t last_backup_unix_s = 0;  // when the last backup was taken at this node; 0: never
  ProcessFacts process;
  Findings findings;  // warnings and problems
  // The changes of primary that this node has seen. Set only in the follow and Redis Cluster modes.
  std::shared_ptr<const history::Report> seen = {};

  // Returns the history of any mode, or null if this node keeps none.
  const history::Report* changes() const { return cluster ? cluster->history.get() : seen.get(); }
};

}  // namespace azimuth
