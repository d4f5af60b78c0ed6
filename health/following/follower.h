// Finds the primary of servers whose failover is run by Sentinel or a managed service. Builds a
// Topology from their INFO and the Sentinels' replies. The rules are in README.md. A "history" is
// the replication stream that one replication id names.
//
// Invariants: a server is chosen only while it reports the primary role, or if it is the only
// server and reports no role. Every change of history that may have lost writes increments the
// topology's epoch. Pure: the owner polls servers() and sentinels().seats(), reports the results,
// and then calls decide().
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "conf/settings.h"
#include "health/following/replica_users.h"
#include "health/following/sentinel_panel.h"
#include "health/redis/divergence.h"
#include "health/redis/redis_state.h"
#include "router/topology.h"
#include "session/lineage.h"

namespace azimuth {

struct FollowedServer {
  Endpoint address;
  bool listed = false;    // The address is from the settings, not from discovery.
  std::string zone = {};  // The availability zone, from the settings or else from Valkey's INFO.
  Contact contact = Contact::kUnasked;
  std::string trouble = {};         // Why the server's last poll failed.
  Instant refusing_since = kNever;  // When the server began answering with errors other than -BUSY.

  // The following fields come from the server's last answer.
  Instant answered_at = {};
  std::string reached = {};  // The server's numeric address.
  // True if azimuth can check which server a new connection has reached. For that, azimuth must be
  // able to run INFO on the connection, and then log out again.
  bool provable = false;
  // The server is the only one configured, and its INFO replication has shown no role. Its history
  // is unknown. Polls of such a server need a full INFO.
  bool opaque = false;
  RedisState state = {};
  Divergence divergence{};
  // The offsets that this server's replicas have acknowledged, from acknowledged_offsets().
  std::vector<std::uint64_t> acknowledged = {};
  // When the server was first seen as a primary. Cleared when the server restarts.
  std::optional<Instant> promoted_at = {};
  // True if this process is known never to have been a replica, and so cannot have been promoted.
  // `master_replid2` alone would mislead: since Redis 7, a server that restarts from a snapshot
  // sets that field just as a promoted replica does.
  bool never_replicated = false;
  // Azimuth chose another primary over this server, and this server has not been a replica since.
  // Unlike a replication id, the flag survives the server's restart.
  bool passed_over = false;
  // The address that this replica had as its REPLICAOF target when it last replicated from the
  // chosen primary. If the current target differs, somebody has reconfigured the replica.
  std::optional<Endpoint> fed_by = {};

  // One process may have several addresses: a host name, an IP address, or a service's primary
  // endpoint.
  bool is_same_process(const FollowedServer& other) const {
    return this == &other || (!state.run_id.empty() && state.run_id == other.state.run_id);
  }
  bool answers() const { return contact == Contact::kAnswers; }
  // Whether the server answers and reports the primary role. A server that is still loading does
  // not count, because it has not read its replication id yet.
  bool leads() const { return answers() && state.role == RedisRole::kMaster && !state.loading; }
  bool replicates(std::string_view replid) const {
    return answers() && state.role == RedisRole::kReplica && state.link_up && !replid.empty() &&
           state.replid == replid;
  }
};

// Whether the error means that the server lacks the command. False for temporary and ACL errors.
bool lacks_command(std::string_view reply);

class Follower {
 public:
  // How long azimuth waits for an unclear state to resolve itself. After this time it accepts a
  // primary that was once replaced or has no replica, if there is no other. It also drops a primary
  // that keeps refusing the poll, or whose promotion the Sentinels have not confirmed.
  static constexpr Duration kPatience = seconds(10);
  // The longest that requests are held for a failover that Sentinel has begun.
  static constexpr Duration kFailoverHold = seconds(1);

  explicit Follower(const FollowSettings& settings);

  struct Info {
    std::string reached;
    std::string_view reply;  // The reply to INFO if `thorough`, otherwise to INFO replication.
    bool thorough = true;    // Must be true for the first poll on each connection.
    bool provable = true;
  };
  // These report a poll's result. They ignore an address that is not in servers().
  void on_info(const Endpoint& address, const Info& info, Instant now);
  void on_trouble(const Endpoint& address, Contact contact, const std::string& why);
  SentinelPanel& sentinels() { return panel_; }
  const SentinelPanel& sentinels() const { return panel_; }

  // Recomputes the results of the getters below. Call after each poll, and periodically.
  void decide(Instant now);

  const std::vector<FollowedServer>& servers() const { return servers_; }
  const FollowedServer* find(const Endpoint& address) const;
  // Returns null while there is no primary.
  const FollowedServer* primary() const { return vacant_since_ ? nullptr : find(last_.address); }
  // Returns the servers that report the primary role. A process with several addresses appears
  // once.
  std::vector<const FollowedServer*> claimants() const;
  // Whether this INFO reply comes from a new primary, rather than the current or a replaced one.
  bool shows_new_primary(std::string_view info) const;
  Topology topology() const;
  // Returns the replicas whose users are compared with the primary's. Without Sentinels there are
  // none, since no server counts as gone then.
  std::vector<ReplicaUsers::Pair> replica_pairs() const;
  // Returns how many replicas must confirm a write with `quorum` durability. That is the number of
  // replicas that have acknowledged any offset, but at least one.
  unsigned quorum_replicas() const;
  // Returns the replication position that quorum_replicas() replicas have reached. Its epoch is 0
  // if there are too few replicas.
  Position safe() const;

 private:
  using Test = std::function<bool(const FollowedServer&)>;
  // The current primary, or the last one while there is none.
  struct Reign {
    Endpoint address;
    std::string run_id;
    // The primary that the Sentinels named when this server was chosen or last confirmed.
    Endpoint named;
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
  std::vector<FollowedServer> servers_;  // The configured servers come first.
  Lineage lineage_;
  Reign last_;
  // Since when there has been no primary. kNever before the first decide().
  std::optional<Instant> vacant_since_ = kNever;
  Instant unsettled_at_;  // The last time that a failover may have been in progress.
  // The time until which requests are held for Sentinel's failover; kNever if none is under way.
  Instant hold_until_ = kNever;
  bool holding_ = false;
};

}  // namespace azimuth
