// The input and output types of Leadership. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "health/base/event.h"
#include "health/base/why.h"
#include "health/leadership/group_state.h"
#include "health/leadership/leadership_messages.h"
#include "health/redis/local_redis.h"

namespace azimuth {

// The setting cluster.prefer: where the primary should be (moves.cpp).
struct Preference {
  std::vector<std::string> names;  // names of nodes, zones or regions, the best first
  Duration after = seconds(10);    // a preferred member takes over after being in sync this long

  // The index of the first name that equals `node`, `zone` or `region`; names.size() if none does.
  std::size_t rank(std::string_view node, std::string_view zone, std::string_view region) const;
  // A hash of `names`. Only an empty list gives 0.
  std::uint32_t digest() const;
};

struct LeadershipSettings {
  std::string cluster, node;
  std::string zone, region;
  bool tunnel_tree = true;  // allows replicas to replicate from other replicas
  bool has_redis = true;    // false for a witness or a client node
  bool wants_vote = true;   // true for a voting member and for a witness
  std::uint32_t bootstrap_expect = 1;
  Duration lease = milliseconds(1000);
  Duration hold = milliseconds(5000);  // how long a planned hand-over may take
  // If absent voters block an election for this long, a leader is elected without them, and data
  // that only they hold is lost. 0 disables such forced elections. If it is unset, the wait depends
  // on what is at stake (consensus/absence.h).
  std::optional<Duration> force_after = {};
  bool splits = false;  // whether all sides of a network split take writes
  Preference prefer = {};
  std::string stateful_set = {};  // this pod's StatefulSet; empty if there is none
  bool expects_quorum = false;    // a listener has `quorum` writes or `strong` reads by default
  // Whether to begin an epoch with the record that it has only `quorum` writes.
  bool expects_only_quorum = false;
};

// The size of the Kubernetes StatefulSet, as far as this pod knows it. A value of 0 means unknown.
struct PodCount {
  std::uint32_t replicas = 0;
  std::uint32_t founders = 0;  // a new cluster is created by pods 0 to `founders` - 1

  friend bool operator==(const PodCount&, const PodCount&) = default;
};

// A save of the state counts as hung after this long. A disk that is already known to be slow gets
// more time. While a save hangs, the node neither votes nor leads.
inline constexpr Duration kSaveHangs = seconds(5);

// A new leader expects `quorum` writes if it has seen one this recently. It then saves that with
// its epoch, so that those writes wait for no further save after a failover.
inline constexpr Duration kExpectQuorumFor = seconds(30);

// What gossip knows of another node of the cluster.
struct PeerFacts {
  bool alive = false;  // gossip does not suspect the node
  bool member = true;  // the node has a Redis
  bool wants_vote = true;
  bool has_state = false;    // the node has a saved cluster state, so it is not new
  bool redis_ready = false;  // the node's Redis answers, and is not loading
  bool redis_empty = true;
  std::uint64_t boot = 0;   // differs at each start of the process
  std::uint64_t epoch = 0;  // the epoch of the last leader that the node has heard of
  std::uint32_t bootstrap_expect = 1;
  std::string zone, region;
  bool redis_loading = false;  // as in NodeRecord
  bool keeps_nothing = false;  // as in NodeRecord
  bool impaired = false;  // the node is impaired and should be avoided (health/base/impairment.h)
  Duration slow_save{};   // how long a save takes, if its disk is slow; otherwise 0
  ServerRelease release;  // the product and version of the node's Redis

  bool takes_part() const { return member || wants_vote; }  // false for a client node
  friend bool operator==(const PeerFacts&, const PeerFacts&) = default;
};

// The cluster's leadership state, as published to the other components of this node.
struct GroupView {          // NOLINT(clang-analyzer-optin.performance.Padding): grouped by subject
  std::uint64_t epoch = 0;  // the current leader's epoch; if there is none, the last leader's
  std::string leader;       // the leader's node id; empty if there is no leader
  bool leader_ready = false;  // the leader's Redis is promoted, and takes commands
  std::string replid;         // the primary's replication id in this epoch; empty until known
  bool leading = false;       // this node is the leader
  bool handing_over = false;  // this node leads and is about to step down: no new writes
  std::string successor;      // the node that this leader is handing over to, if any
  Instant lease_until{};      // while leading: writes may go to Redis before this instant
  // How many copies a `quorum` write needs before it is acknowledged, counting the primary's copy.
  // If the number grows, it also applies to writes that are already waiting.
  std::size_t quorum_copies = 1;
  // On the leader only: the ids of the nodes whose acknowledgements count towards `quorum_copies`.
  std::vector<std::string> counted;
  bool isolated = false;  // this node is a voter, but is cut off from a majority of the voters
  bool removed = false;   // this node and its Redis have been removed from the cluster
  // The id of the node that this follower should replicate from. If it is empty, the follower
  // replicates from the leader.
  std::string source;
  Electorate electorate;
  // For operators: why there is no leader, or what else is wrong. Empty if all is well.
  Reasons why;
  bool awaits_work = false;  // during a hand-over: running client requests may still finish
  // The epoch since which every change of primary was a completed switchover, so that no write was
  // lost. It is 0 if there is no such epoch.
  std::uint64_t lossless_from = 0;
  // On the leader only: `quorum` writes may be acknowledged, because a majority has saved that this
  // epoch has some (MembersState::quorum_epoch).
  bool allows_quorum = false;

  friend bool operator==(const GroupView&, const GroupView&) = default;
};

// The progress of restoring a backup. A replica loads the backup while the primary keeps the old
// data. The replica is then elected in place of the primary. Its Redis has a replication id that no
// earlier epoch had, so the new epoch begins a new history. The other members take full copies, no
// old writes are merged, and client sessions are told that writes were lost.
//
//   kFencing -> kFenced -> (the caller loads the file) -> kAsking -> kSpreading -> kDone
//
// Invariants: from begin_restore() until it leads, the restoring Redis replicates from nobody. A
// Redis that holds the backup can win only a forced election, even after a failure or a restart
// (GroupState::restoring). The restore's own election fails if that Redis has lost the backup.
struct RestoreProgress {
  enum class Stage : std::uint8_t {
    kFencing,    // the restoring Redis may still be replicating
    kFenced,     // Redis has stopped replicating, so the caller may load the backup
    kAsking,     // the primary is asked to step down
    kSpreading,  // this node has been elected, and the others copy its data
    kDone,       // every member that answers has the data
    kFailed,
  };
  Stage stage = Stage::kFailed;
  std::string why = {};  // the reason, if `stage` is kFailed
  // From kSpreading on: the members that have the data, this one included, and those that lack it.
  std::vector<std::string> holders = {}, lacking = {};
  bool copying = false;  // a member is taking its copy, or is queued for one
  bool durable = false;  // as many voters have the data as a `quorum` write needs
};

// What Leadership asks its caller to do. The caller must act on the fields in declaration order,
// and must publish the new GroupView before it sends the messages. Otherwise this node could keep
// using a lease after telling the other nodes that it has given the lease up.
struct LeadershipOutbox {
  // The state to save to disk first. If saving fails, the caller must neither send messages nor
  // carry out `order` until a later save succeeds. SaveBarrier lets the caller go on meanwhile.
  std::optional<GroupState> save;
  struct Send {
    std::string to;  // node id
    GroupMessage message;

    friend bool operator==(const Send&, const Send&) = default;
  };
  std::vector<Send> sends;  // the messages to send, once `save` is on disk
  RedisOrder order;         // the role that the local Redis should have; always set
  bool view_changed = false;
  std::vector<Event> events;
  // The answers to Leadership::ask(). Each carries its Wish's id, and may appear more than once.
  std::vector<WishResult> results;
};

}  // namespace azimuth
