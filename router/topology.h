// The group as one moment saw it: who its members are, and which of them takes writes.
//
// Invariants: a Topology is built by the control thread and never changed afterwards; workers share
// it by pointer and drop it for the next one. `primary` and `local` are -1 or index `members`. The
// epoch only grows from one snapshot to the next. `primary` takes writes in `epoch` as far as this
// node knows; whether it still does is for the lease to say, at each write. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "conf/endpoint.h"
#include "conf/position.h"
#include "router/shard_map.h"
#include "session/floor.h"
#include "session/lineage.h"

namespace azimuth {

// What the first check of the gate found out about a replica when the snapshot was made: it follows
// this epoch's primary, its link is up, its first sync is over, it is nearly current.
// kDetached: it was all that and has lost its link, but still holds what it had applied.
enum class Readiness : std::uint8_t { kNotReady, kReady, kDetached };

struct Member {
  std::string id;
  std::string zone;
  std::string region;
  Endpoint redis;  // of this very node alone; in a followed group, of each member
  // "host:port" where its links are accepted; in a followed group, what `redis` resolves to.
  std::string peer = {};
  bool alive = true;                           // no suspicion against it
  Readiness readiness = Readiness::kNotReady;  // as a replica; the primary needs none
  // Its Redis, as a replica, follows this epoch's primary through this port of its node's; 0: not.
  std::uint16_t replica_port = 0;
  // Its Redis is of the primary's release, and its clock not ahead of the primary's. Others have
  // other words for the same (ZSCORE 0.1), or find keys expired that are there. Nor may it lack
  // a change of users (I12).
  bool answers_alike = true;
  // The leader has found its users to be the primary's, so it may judge logins.
  bool users_alike = false;
  bool votes = false;  // or is about to: it may be the next primary
  // It is impaired and in the worst zone (I17), so other nodes read elsewhere if they can.
  bool impaired = false;

  friend bool operator==(const Member&, const Member&) = default;
};

struct Topology {
  std::uint64_t epoch = 0;
  std::vector<Member> members;
  int primary = -1;  // -1: vacant, writes are held
  int local = -1;    // the member of this very node; -1: a sidecar
  // While this node leads: copies beside its own that every election must find one of. What judges
  // a `quorum` write is looked up later than this is posted (proxy/base/quorum_count.h).
  unsigned quorum_replicas = 0;
  // Of the history that goes on, as far as it is known: the last one is `epoch`'s. Empty: not
  // known.
  std::vector<EpochStart> starts;
  std::shared_ptr<const MergedTails> merged = {};  // null: none
  // Taken out of the group by an operator: their Redises get nothing from this node's.
  std::vector<std::string> removed = {};
  std::string why;  // there is no primary, for people; empty: not known
  // A sidecar still takes the primary for alive, but no member of its region hears from it.
  bool region_cut_off = false;
  bool holding = false;  // this node leads and is about to step down: nothing new is begun here
  std::string successor = {};  // to which this node is handing over; empty: none
  bool elected = false;        // this node leads, but its Redis is not promoted yet
  // This node's Redis follows this epoch, and may feed the Redises of other members; 0: it may not.
  std::uint64_t fed_epoch = 0;
  // What this node may cost the primary's Redis a second for counting the reads that replicas
  // answer (router/read_sample.h); 0: that Redis evicts nothing by them.
  std::uint32_t counted_reads = 0;
  // Names the primary's Redis process, the same at every node (session/scan_cursor.h): in a cluster
  // by the epoch's replication id, elsewhere by the run_id that was last seen. Empty: not known.
  std::string process = {};
  // While `holding`: requests that were sent are waited for, however long they take.
  bool awaits_work = false;
  // Only completed switchovers lead from this epoch to `epoch`. 0: from none, or that is not known.
  std::uint64_t lossless_from = 0;

  // Somebody else does the failover (health/following/follower.h). Members are servers that this
  // node connects to directly, `holding` anticipates their failover, and epochs are this node's
  // own.
  bool followed = false;
  Lineage lineage = {};   // if followed
  bool provable = false;  // if followed: new connections check the primary's replication id

  // There is no cluster yet, and the only member stands for the way to its source: a node that
  // forwards there. If that is this node, `redis` and `peer` are the source's. The epoch is 0, and
  // `quorum_replicas` counts the source's replicas.
  bool source = false;

  // In front of a Redis Cluster, once it has been read. `primary` is then the home server, which
  // answers what has no key.
  std::shared_ptr<const ShardMap> shards = {};
  // The primary that judges logins and answers a library's first commands in place of the home
  // server (health/shards/near_primary.h).
  std::optional<ShardServer> near_primary = {};

  bool vacant() const noexcept { return primary < 0; }
  // Only a replica can answer a read now.
  bool cut_off() const noexcept { return vacant() || region_cut_off; }
  // Null while vacant.
  const Member* primary_member() const noexcept {
    return vacant() ? nullptr : &members[static_cast<std::size_t>(primary)];
  }
  friend bool operator==(const Topology&, const Topology&) = default;
};

// One stock Redis, which this node stands in front of.
inline Topology single_redis(std::string node_id, std::string zone, std::string region,
                             Endpoint redis) {
  Topology topology;
  topology.members.push_back(Member{.id = std::move(node_id),
                                    .zone = std::move(zone),
                                    .region = std::move(region),
                                    .redis = std::move(redis)});
  topology.primary = 0;
  topology.local = 0;
  return topology;
}

}  // namespace azimuth
