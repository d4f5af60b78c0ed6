// The values that go into Leadership and come out of it. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "health/base/event.h"
#include "health/leadership/group_state.h"
#include "health/leadership/leadership_messages.h"
#include "health/redis/local_redis.h"

namespace azimuth {

// cluster.prefer (moves.cpp).
struct Preference {
  std::vector<std::string> names;  // of nodes, zones or regions, the best first
  Duration after = seconds(10);    // how long a member is fit before the primary moves to it

  // The index of the first name that the node bears, or names.size(). Lower is better.
  std::size_t rank(std::string_view node, std::string_view zone, std::string_view region) const;
  // The same for equal lists, and 0 only for an empty one.
  std::uint32_t digest() const;
};

struct LeadershipSettings {
  std::string cluster, node;
  std::string zone, region;
  bool tunnel_tree = true;  // while it leads: replicas may feed from each other
  bool has_redis = true;    // false: a sidecar
  bool wants_vote = true;   // a member, or a witness
  std::uint32_t bootstrap_expect = 1;
  Duration lease = milliseconds(1000);
  Duration hold = milliseconds(5000);  // how long a planned hand-over may take
  // An operator's word, given in advance: voters that are away for so long, and may hold what no
  // other has, are given up. 0: it is not given.
  Duration force_after{0};
  bool splits = false;  // a side without a majority goes on (splits.md)
  Preference prefer = {};
  std::string stateful_set = {};  // of which this node is a pod (scaling.h); empty: none
};

// What a pod knows of the size of its StatefulSet. 0: not known.
struct PodCount {
  std::uint32_t replicas = 0;
  std::uint32_t founders = 0;  // the pods below this ordinal may found the group, all together

  friend bool operator==(const PodCount&, const PodCount&) = default;
};

// What gossip knows of another node of the cluster.
struct PeerFacts {
  bool alive = false;  // gossip does not suspect it
  bool member = true;  // has a Redis
  bool wants_vote = true;
  bool has_state = false;    // it remembers the group, or is new to it
  bool redis_ready = false;  // alive, not loading
  bool redis_empty = true;
  std::uint64_t boot = 0;   // differs at each start of the process
  std::uint64_t epoch = 0;  // that it follows
  std::uint32_t bootstrap_expect = 1;
  std::string zone, region;
  bool tries_tcp = true;       // as in NodeRecord
  bool redis_loading = false;  // likewise
  bool knows_regions = true;   // likewise

  friend bool operator==(const PeerFacts&, const PeerFacts&) = default;
};

// What the rest of the node goes by.
struct GroupView {
  std::uint64_t epoch = 0;    // of the leader, or the last one known
  std::string leader;         // empty: vacant
  bool leader_ready = false;  // promoted; commands may be sent there
  std::string replid;         // of this epoch, once it is known
  bool leading = false;       // this very node does
  bool handing_over = false;  // this node leads and is about to step down: no new writes
  std::string successor;      // to which it is handing over its data; empty: none
  Instant lease_until{};      // while leading: writes may go to Redis before this instant
  // `quorum` writes: copies that must hold one, the primary's own included, before it is
  // acknowledged. It may grow while a write waits: what counts is the number when the write's
  // copies are there.
  std::size_t quorum_copies = 1;
  // At the leader: the nodes whose copies are counted, by id. Of all others nothing is taken for
  // acknowledged.
  std::vector<std::string> counted;
  bool isolated = false;  // a voter that hears from no majority
  bool removed = false;   // this node was taken out of the group: its Redis has no part in it
  // A follower: the node that its tunnel is to lead to; empty: the leader.
  std::string source;
  Electorate electorate;
  std::string why;  // why there is no leader, for people: "waiting for 1 more member (b2 ...)"; or
                    // why this node has no part in the group that has one

  friend bool operator==(const GroupView&, const GroupView&) = default;
};

// To be carried out in this order. The lease that the view shows is published before the sends: a
// released one must be out of force when the others hear of it.
struct LeadershipOutbox {
  // First, and on the disk. Where that fails, neither these sends nor later ones may leave, nor may
  // the order be carried out, until a state as new as this one is saved.
  std::optional<GroupState> save;
  struct Send {
    std::string to;  // node id
    GroupMessage message;
  };
  std::vector<Send> sends;  // then
  RedisOrder order;         // what the local Redis is to be from now on; always filled
  bool view_changed = false;
  std::vector<Event> events;
  // The answers to Leadership::ask(), by the wishes' ids. An answer may come more than once.
  std::vector<WishResult> results;
};

}  // namespace azimuth
