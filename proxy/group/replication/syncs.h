// What this node knows of replication's catching up: the queue of replicas that copy its Redis, and
// how its own Redis caught up with the primary. Brings the workers' news to the machines of
// health/, carries out what they say, and logs it.
//
// Invariants: one line when something begins, at most one every few seconds, one at its end. Owned
// by the control thread.
#pragma once

#include <functional>
#include <set>
#include <string>

#include "conf/instant.h"
#include "health/operations/findings.h"
#include "health/redis/redis_pilot.h"
#include "health/replication/catch_up.h"
#include "health/replication/copy_queue.h"
#include "proxy/group/status/report.h"
#include "proxy/peer/relay_sync.h"

namespace azimuth {

class Syncs {
 public:
  // Takes an order to its relay.
  using Send = std::function<void(const CopyQueue::Outbox::Send& order)>;
  explicit Syncs(Send send) : send_(std::move(send)) {}

  void set_short_of_replicas(bool is_short) { copies_.set_short_of_replicas(is_short); }
  void set_readers(std::set<std::string> nodes) { copies_.set_readers(std::move(nodes)); }
  void on_copy(Instant now, unsigned worker, const CopyNews& news);
  // These are not copied to from here, but by a nearer one.
  void on_elsewhere(Instant now, std::set<std::string> nodes);
  // The Redises of these are too old for a copy of this node's.
  void on_too_old(Instant now, std::set<std::string> nodes);
  void on_sync(Instant now, const SyncNews& news);
  // The local Redis's facts may have changed. `pilot`: of a member that runs; else null.
  void on_redis(Instant now, const RedisPilot* pilot);
  // About once a second.
  void on_tick(Instant now, const RedisPilot* pilot);
  bool waits(Instant now) const { return catch_up_.waits(now); }
  // Adds a warning to `all` if the replication source recently refused the local Redis's login.
  void add_findings(Instant now, Findings& all) const;
  void describe(Instant now, const RedisPilot* pilot, ClusterReport& report) const;

 private:
  void carry_out();

  Send send_;
  CopyQueue copies_;
  CatchUp catch_up_;
  Finding login_refusal_;
  Instant login_refused_until_{};
};

}  // namespace azimuth
