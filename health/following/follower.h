// Finds the primary of a group whose failover somebody else does, from what its servers say in INFO
// and what its Sentinels say, and makes a Topology of it. The rules are in README.md.
//
// Invariants: a server becomes the primary only while it says that it is one, or is the only one
// and names no role. Every change of history that may have lost something begins an epoch. Pure:
// the owner polls servers() and sentinels().seats(), passes on what happens, and then calls
// decide().
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "conf/settings.h"
#include "health/following/sentinel_panel.h"
#include "health/redis/divergence.h"
#include "health/redis/redis_state.h"
#include "router/topology.h"
#include "session/lineage.h"

namespace azimuth {

struct FollowedServer {
  Endpoint address;
  bool listed = false;    // in the settings, as opposed to discovered
  std::string zone = {};  // from the settings, or else from Valkey's INFO
  Contact contact = Contact::kUnasked;
  std::string trouble = {};         // why it does not answer
  Instant refusing_since = kNever;  // its first refusal since its last answer, other than -BUSY

  // As of its last answer:
  Instant answered_at = {};
  std::string reached = {};  // its numeric address
  bool provable = false;     // azimuth can ask INFO on a connection, and then log out again
  // It is the only address, and its INFO replication has named no role. So its history is unknown,
  // and only the whole INFO is worth asking.
  bool opaque = false;
  RedisState state = {};
  Divergence divergence{};
  std::vector<std::uint64_t> acknowledged = {};  // by its replicas, as acknowledged_offsets()
  // When it was first seen as a primary; nothing if that was by a restart.
  std::optional<Instant> promoted_at = {};
  // This process is known never to have been a replica. So it was not promoted, though from Redis 7
  // on it names the history of the snapshot that it has loaded as its `master_replid2`.
  bool never_replicated = false;
  // Azimuth has preferred another primary to the one at this address, which has not been a replica
  // since. Unlike a replication id, this outlasts the server's restart.
  bool passed_over = false;
  // The REPLICAOF address by which this process last got the primary's stream; nothing if it never
  // did. Another address shows that somebody has pointed the replica elsewhere.
  std::optional<Endpoint> fed_by = {};

  // One process may have several addresses: a name and a number, or a service's primary endpoint.
  bool is_same_process(const FollowedServer& other) const {
    return this == &other || (!state.run_id.empty() && state.run_id == other.state.run_id);
  }
  bool answers() const { return contact == Contact::kAnswers; }
  // A server that is loading has not read its history's name yet.
  bool leads() const { return answers() && state.role == RedisRole::kMaster && !state.loading; }
  bool replicates(std::string_view replid) const {
    return answers() && state.role == RedisRole::kReplica && state.link_up && !replid.empty() &&
           state.replid == replid;
  }
};

// Whether this reply says that the server has no such command, as opposed to not answering it now
// or to this user.
bool lacks_command(std::string_view reply);

class Follower {
 public:
  // How long a doubt lasts: about a primary that was replaced, that no replica follows or that
  // refuses the poll, and about Sentinels that do not confirm a promotion.
  static constexpr Duration kPatience = seconds(10);
  // The longest that requests are held for a failover that Sentinel has begun.
  static constexpr Duration kFailoverHold = seconds(1);

  explicit Follower(const FollowSettings& settings);

  struct Info {
    std::string reached;
    std::string_view reply;  // to INFO if `thorough`, else to INFO replication
    bool thorough = true;    // the first on each connection must be
    bool provable = true;
  };
  // News of an address that is not among servers() is ignored.
  void on_info(const Endpoint& address, const Info& info, Instant now);
  void on_trouble(const Endpoint& address, Contact contact, const std::string& why);
  SentinelPanel& sentinels() { return panel_; }
  const SentinelPanel& sentinels() const { return panel_; }

  // Renews all that follows below. Call it after news, and as time passes.
  void decide(Instant now);

  const std::vector<FollowedServer>& servers() const { return servers_; }
  const FollowedServer* find(const Endpoint& address) const;
  // Null while there is none.
  const FollowedServer* primary() const { return vacant_since_ ? nullptr : find(last_.address); }
  // The servers that say that they are primaries, each process once.
  std::vector<const FollowedServer*> claimants() const;
  // Whether this reply to INFO comes from another primary, and not from one that was replaced.
  bool shows_new_primary(std::string_view info) const;
  Topology topology() const;
  // How many copies a `quorum` write takes: one at each replica that has acknowledged anything,
  // and at least one.
  unsigned quorum_replicas() const;
  // How far so many replicas have come; epoch 0 if there are not so many.
  Position safe() const;

 private:
  using Test = std::function<bool(const FollowedServer&)>;
  // Who is the primary, or was last.
  struct Reign {
    Endpoint address;
    std::string run_id;
    Endpoint named;  // by the Sentinels when it began
  };

  std::string why_unusable(std::string_view roleless_info) const;
  void renew_servers(Instant now);
  void time_refusals(Instant now);
  void note_standings(const FollowedServer& chosen);
  void adopt(const FollowedServer& server);
  std::vector<const FollowedServer*> distinct(const Test& test) const;
  const FollowedServer* only(const Test& test) const;
  bool any(const Test& test) const;
  Member member_of(const FollowedServer& server) const;

  const FollowedServer* choose_with_sentinels(Instant now);
  const FollowedServer* choose_among_nodes(Instant now) const;
  const FollowedServer* incumbent() const;
  const FollowedServer* named_server() const;
  bool continues(const FollowedServer& server) const;
  bool succeeds(const FollowedServer& server) const;
  bool is_superseded(const FollowedServer& server) const;
  bool has_promoted_sibling(const FollowedServer& server) const;
  bool is_replaced(const FollowedServer& server) const;
  bool has_won_over(const FollowedServer& server) const;
  bool has_replica(const FollowedServer& server) const;
  bool long_vacant(Instant now) const;
  std::string why_vacant() const;

  SentinelPanel panel_;
  std::vector<FollowedServer> servers_;  // those of the settings first
  Lineage lineage_;
  Reign last_;
  std::optional<Instant> vacant_since_ = kNever;  // kNever: until the first decide()
  Instant unsettled_at_;                          // when a failover was last conceivable
  Instant hold_until_ = kNever;                   // kNever: no failover is announced
  bool holding_ = false;
};

}  // namespace azimuth
