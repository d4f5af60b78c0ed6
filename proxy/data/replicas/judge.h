// Decides which Redis may currently "judge", that is, check a login or a permission (I9, I12). Also
// sends those checks to a replica where that is allowed. nearby.md has the reasons.
//
//   - The primary may always judge.
//   - A replica may judge while its users are known to equal the primary's.
//   - While this node is cut off from the primary, a replica may judge if it still has the users
//     that the cluster last gave it. A client accepted there reaches the primary only through a
//     connection that logs in afterwards, so that the primary checks the login too.
//   - In front of a Redis Cluster, "the primary" is the home server, and the topology's near
//     primary takes the replica's part.
//
// While no Redis may judge, the client waits as it does when there is no primary. Owned by one
// worker.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "proxy/data/connections/upstream.h"
#include "proxy/data/replicas/replica.h"

namespace azimuth {

class Judge {
 public:
  explicit Judge(Backend& backend) : backend_(backend) {}

  // The replica that judges in the primary's place; null if none does.
  const Replica::Place* replica() const;
  // Whether this node's own Redis may judge because there is no primary. Each connection must still
  // check that it has reached the Redis process named by Lease::users_process.
  bool own_redis() const;
  // Whether the primary is unreachable. The users of replica() may then be outdated.
  bool cut_off() const;
  // Whether every change of users through the cluster or this node raises LoginRule::changes()
  // before the change is acknowledged. If not, the result of an earlier login cannot be reused.
  bool hears_of_changes() const;

  void on_topology();
  // Call when the node has lost its primary, or has started without one.
  void on_vacant();
  // Call when the primary has answered a new connection.
  void on_primary_heard();
  void on_tick();

  // --- replicas of servers that azimuth does not control, which may return with older users
  // If a user's rights at a replica differ from those at the primary, the comparison is repeated
  // after this time.
  static constexpr uint64_t kCompareAgainMs = 1000;
  // Asks one server with azimuth's own login. The reply comes in a later turn of the event loop,
  // and is empty if the connection was lost.
  using OnReply = std::function<void(std::string_view reply)>;
  using Ask = std::function<void(std::string_view request, OnReply on_reply)>;
  // Calls `then` with whether `user` has the same rights at the replica as at the primary. Dropping
  // the returned handle cancels the call. The verdict holds for the user's connections to the
  // replica that were ready before the comparison began.
  [[nodiscard]] std::shared_ptr<void> compare_rights(const std::string& user, const Ask& primary,
                                                     const Ask& replica,
                                                     std::function<void(bool alike)> then);

 private:
  bool are_alike(const std::string& user, std::string_view one, std::string_view other);

  Backend& backend_;
  std::optional<Replica::Place> near_primary_;
  // When this node's Redis was last the primary, allowed to serve reads, or allowed to judge
  // logins.
  uint64_t current_ms_ = 0;
  uint64_t own_from_ms_ = 0;  // without a primary, the local Redis may judge from this time on
  // When the primary last answered while the region was cut off; 0 if it has not.
  uint64_t primary_heard_ms_ = 0;
  uint64_t logged_ms_ = 0;  // when compare_rights() last logged a warning
};

// A connection to the replica that this node reads. It carries logins and the commands that
// libraries send when they connect, such as HELLO, SELECT and PING.
//
// Invariants (I9, I12): a replica is asked only while it may judge. A request that the replica
// refuses or leaves unanswered is retried at the primary. Only while the node is cut off from the
// primary does the client get the replica's refusal. No data is read here.
//
// A Role::kReplicaSession connection is logged in as one identity (a user, protocol and database),
// and runs that identity's commands. A Role::kReplicaAuth connection checks every client's AUTH,
// and its handshake shows whether the default user needs a password (login_rule.h).
class ReplicaLoginUpstream final : public Upstream {
 public:
  // The connection keeps a copy of every request, to retry it at the primary. So send no large
  // requests here, except logins.
  ReplicaLoginUpstream(Backend& backend, Identity& identity, Role role)
      : Upstream(backend, &identity, role) {}

  // The identity's connection of that role; null if the primary has to be asked.
  static ReplicaLoginUpstream* find(Backend& backend, Identity& identity,
                                    Role role = Role::kReplicaSession);
  // Returns the connection for a client's whole `request`, or null if the primary has to answer it.
  static ReplicaLoginUpstream* find(Backend& backend, const Client& client, const CommandRow& row,
                                    std::string_view request);
  // for_login() returns the connection that checks a login, and for_session() the connection for an
  // identity's HELLO and SELECT. Each leads to a replica or to the primary.
  static Upstream& for_login(Backend& backend);
  static Upstream& for_session(Backend& backend, Identity& identity);
  // While the node is cut off from the primary, moves the logins and setup commands that still wait
  // for the primary to a replica.
  static void take_stranded(Backend& backend);

  void pass_on(const Reply& reply) override;
  void on_tick(uint64_t now_ms) override;

 private:
  void dial() override;
  void on_greeting(Greeting greeting, const std::string& reply) override;
  void judge_error(const std::string& error) override;
  void lost(std::string_view why, bool planned) override;

  bool judges_logins() const { return role() == Role::kReplicaAuth; }

  Replica::Place place_;   // the replica that was dialed
  uint64_t changes_ = 0;   // LoginRule::changes() at the time of dialing
  bool outdated_ = false;  // pending requests may date from when the node was cut off
};

}  // namespace azimuth
