// Tracks resyncs in both directions: the queue of replicas that copy this node's Redis (CopyQueue),
// and this Redis's own sync with the primary (CatchUp). Syncs passes the workers' events to these
// state machines, carries out their decisions, and logs the progress.
//
// Invariants: a sync logs one line at its start, at most one every few seconds, and one at its end.
// Owned by the control thread.
#pragma once

#include <functional>
#include <set>
#include <string>

#include "conf/instant.h"
#include "health/operations/findings.h"
#include "health/redis/redis_pilot.h"
#include "health/replication/catch_up.h"
#include "health/replication/copy_queue.h"
#include "health/replication/long_step.h"
#include "proxy/group/status/report.h"
#include "proxy/peer/relay_sync.h"

namespace azimuth {

class Syncs {
 public:
  // Delivers a decision of the CopyQueue to the relay that it concerns. A relay is the object on a
  // worker thread that carries one replica's replication connection.
  using Send = std::function<void(const CopyQueue::Outbox::Send& order)>;
  explicit Syncs(Send send) : send_(std::move(send)) {}

  void set_short_of_replicas(bool is_short) { copies_.set_short_of_replicas(is_short); }
  void set_readers(std::set<std::string> nodes) { copies_.set_readers(std::move(nodes)); }
  void set_partners(CopyPartners partners) { copies_.set_partners(std::move(partners)); }
  bool wants_fork_delay() const { return copies_.wants_fork_delay(); }
  void on_copy(Instant now, unsigned worker, const CopyNews& news);
  // Sets the nodes that get their full resync from a nearer member, and not from this node.
  void on_elsewhere(Instant now, std::set<std::string> nodes);
  // Sets the nodes whose Redis is too old to load this node's RDB.
  void on_too_old(Instant now, std::set<std::string> nodes);
  void on_sync(Instant now, const SyncNews& news);
  // Call when the local Redis's state may have changed. `pilot` is null unless this node controls a
  // Redis.
  void on_redis(Instant now, const RedisPilot* pilot);
  // Call about once a second.
  void on_tick(Instant now, const RedisPilot* pilot);
  // Samples the local Redis's long step. Call about once a second.
  void on_probe(Instant now, const RedisProbe& probe, const RedisPilot* pilot);
  LongStep step(Instant now) const { return meter_.step(now); }
  bool waits(Instant now) const { return catch_up_.waits(now); }
  // Adds a warning to `all` if the replication source recently refused the local Redis's login.
  void add_findings(Instant now, Findings& all) const;
  void describe(Instant now, const RedisPilot* pilot, ClusterReport& report) const;

 private:
  void carry_out();

  Send send_;
  CopyQueue copies_;
  CatchUp catch_up_;
  StepMeter meter_;
  Finding login_refusal_;
  Instant login_refused_until_{};
};

}  // namespace azimuth
