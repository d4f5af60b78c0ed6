// One worker's access to one data set: where its primary is, the connections to it, and the rules
// that depend on its state. In front of a Redis Cluster, the Backend leads to the home server,
// which is the primary that answers commands without keys.
//
// A "hand-over" is a planned change of primary. Each term of a primary has a number, its "epoch".
//
// Invariant: target() is derived from the topology. When the target changes, every connection moves
// to the new target, except those that wait for the old primary to regain a lapsed lease
// (cluster.md). Owned by one worker.
//
// Large because it is the single access point to a worker's Redis components, and tracks outages
// for all of them.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "proxy/base/event_loop.h"
#include "proxy/base/lease.h"
#include "proxy/data/clients/login_rule.h"
#include "proxy/data/clients/sent_changes.h"
#include "proxy/data/clients/write_pace.h"
#include "proxy/data/connections/pool.h"
#include "proxy/data/connections/voters.h"
#include "proxy/data/recovery/loss.h"
#include "proxy/data/recovery/refusals.h"
#include "proxy/data/recovery/scripts.h"
#include "proxy/data/recovery/succession.h"
#include "proxy/data/replicas/floors.h"
#include "proxy/data/replicas/judge.h"
#include "proxy/data/replicas/pending_subscriptions.h"
#include "proxy/data/replicas/replica.h"
#include "proxy/data/target.h"
#include "router/topology.h"

namespace azimuth {

// How long a change of primary kept the worker's writes waiting, by the worker's clock.
class WritePause {
 public:
  // Call when the worker gives up its primary, which has served nothing since `stalled_since_ms`.
  void begin(uint64_t stalled_since_ms) {
    if (!since_ms_) since_ms_ = stalled_since_ms;
  }
  // Call when the primary of `epoch` becomes usable. Returns the length of the pause in
  // milliseconds, or nothing if no pause began or this primary is the first or unchanged.
  std::optional<uint64_t> end(uint64_t now_ms, uint64_t epoch) {
    const std::optional<uint64_t> since_ms = std::exchange(since_ms_, std::nullopt);
    const uint64_t before = std::exchange(epoch_, epoch);
    if (!since_ms || before == 0 || before == epoch) return std::nullopt;
    return now_ms - *since_ms;
  }

 private:
  std::optional<uint64_t> since_ms_;
  uint64_t epoch_ = 0;
};

class Backend {
 public:
  Backend(Worker& worker, std::shared_ptr<const Topology> topology,
          const SocketAddress& redis_address);

  // Makes the first connections, so that the first client need not wait for them.
  void start();
  void on_tick(uint64_t now_ms);
  // Checks the connections, and the requests that Redis has temporarily refused, after at most
  // `delay_ms`, ahead of the next tick.
  void retry_in(uint64_t delay_ms) { retry_.start_within(delay_ms); }
  void close();

  // --- its parts
  Worker& worker() { return worker_; }
  Pool& pool() { return pool_; }
  Judge& judge() { return judge_; }
  LoginRule& login() { return login_; }
  Replica& replica() { return replica_; }
  Floors& floors() { return floors_; }
  PendingSubscriptions& subscriptions() { return subscriptions_; }
  Voters& voters() { return voters_; }
  WritePace& pace() { return pace_; }
  Refusals& refusals() { return refusals_; }
  Losses& losses() { return losses_; }
  ScriptCache& scripts() { return scripts_; }
  SentChanges& changes() { return changes_; }
  Succession& succession() { return succession_; }

  // --- where the primary is
  // If the topology pauses requests for a hand-over, `hand_over` is that hand-over's number. The
  // worker quotes it in its reports to the control thread.
  void set_topology(std::shared_ptr<const Topology> topology, const SocketAddress& redis_address,
                    uint64_t hand_over);
  const Topology& topology() const { return *topology_; }
  const Target& target() const { return target_; }
  // The address of the Redis that this node dials directly. That is the node's own Redis, a primary
  // run by Sentinel or a managed service, or the "source" (the existing Redis that the cluster is
  // taking over).
  const SocketAddress& redis_address() const { return redis_address_; }
  const Endpoint& redis_endpoint() const;
  bool dials_source() const { return topology_->source && topology_->local >= 0; }
  // Whether the data set is replicated, with epochs and replication offsets. False for a single
  // Redis.
  bool clustered() const { return topology_->epoch != 0; }
  // Like clustered(), but also true on a node that has just started and knows no epoch yet.
  bool may_be_clustered() const { return clustered() || topology_->vacant(); }
  // Whether this node's Redis is the primary, and this node holds the leader's lease at this moment
  // (I2).
  bool leads() const { return target_.kind == TargetKind::kNear && lease_.holds(target_.epoch); }
  // Whether the primary is reached by a link to another region.
  bool distant() const { return distant_; }
  // Whether this node is a sidecar (a node without a Redis). A sidecar may be one of thousands, so
  // it keeps no spare connections.
  bool sparing() const;
  // Whether new requests are held back because a hand-over is under way.
  bool holding() const { return holding_; }
  // Call when the host name of a single Redis resolves to a new redis_address(). Connections to the
  // old address stop sending, wait for their replies, and then reconnect as in a failover.
  void follow_name();
  bool moving() const { return hold_.for_name; }
  // Tells the control thread once everything that was sent before the hand-over is answered. Until
  // then, reports which client the hand-over is waiting for.
  void check_quiet();

  // --- clients
  // Gives a new client its first user: the default user, or the user configured for its listener.
  void enter(Client& client);
  void leave(Client& client);
  // Returns the cached result of role_for() for a session without special state.
  Role plain_role(const CommandRow& row) const { return plain_roles_[row.id]; }
  // A `strong` session sees only data that survives every failover. A single Redis has no failover,
  // so the level has no effect there.
  bool is_strong(const Client& client) const {
    return client.session.consistency == Consistency::kStrong && may_be_clustered();
  }
  bool wants_quorum(const Client& client) const {
    return client.session.durability == Durability::kQuorum || is_strong(client);
  }

  // --- outages
  void on_upstream_ready(Upstream& upstream);
  void on_upstream_lost(const Upstream& upstream);
  // Call when the machine of this node's Redis has been silent for `silent_ms`, and is presumed
  // dead.
  void on_machine_gone(uint64_t silent_ms);
  void note_redis_away();
  // Call when the primary has answered a new connection. Even a refused login counts, because it
  // shows that Redis is reachable.
  void note_redis_back();
  // Returns the time at which Redis stopped accepting connections, or the current time if there is
  // no outage. The timeout of requests that wait for a connection counts from that time.
  uint64_t away_since_ms() const;
  // Logs why a connection was closed on purpose. All connections end for the same reason when the
  // primary moves, so each reason is logged only once for each primary.
  void log_planned_loss(std::string_view why);

 private:
  void begin_lapse();
  void end_lapse();
  void set_holding(bool holding);
  bool awaits_work();
  void report_busy();
  void end_move();
  uint64_t away_ms(uint64_t now_ms) const;
  void measure_outage(uint64_t now_ms);
  uint64_t stalled_since_ms();
  void end_pause();

  Worker& worker_;
  const Lease& lease_;
  std::shared_ptr<const Topology> topology_;
  Target target_;
  bool distant_;
  SocketAddress redis_address_;
  std::array<Role, kCommandIdCount> plain_roles_{};

  bool holding_ = false;
  struct {
    uint64_t since_ms = 0;
    bool for_name = false;  // see follow_name()
    bool reported_quiet = false;
    uint64_t reported_busy_ms = 0;
  } hold_;
  uint64_t hand_over_ = 0;

  uint64_t away_since_ms_ = 0;   // 0: Redis is not known to be away
  uint64_t away_before_ms_ = 0;  // how long this outage had lasted when the target last changed
  uint64_t lapsed_ms_ = 0;       // when the primary's lease lapsed; 0 if it has not
  uint64_t lapse_ms_max_ = 0;
  uint64_t reached_ms_ = 0;              // when a connection to the primary was last ready
  std::set<std::string> logged_losses_;  // the reasons logged since the primary last changed
  Timer retry_;
  WritePause pause_;

  Pool pool_{*this};
  Judge judge_{*this};
  LoginRule login_{*this};
  Replica replica_{*this};
  Floors floors_{*this};
  PendingSubscriptions subscriptions_{worker_};
  Voters voters_{*this};
  WritePace pace_{*this};
  Refusals refusals_{*this};
  Losses losses_{worker_};
  ScriptCache scripts_;
  SentChanges changes_;
  Succession succession_{*this};
};

}  // namespace azimuth
