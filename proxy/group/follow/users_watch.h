// Fetches the users that ReplicaUsers (health/following/replica_users.h) compares. Each comparison
// has its own connections, so that a refusal or a long reply cannot disturb the other polls. Owned
// by the control thread.
#pragma once

#include <functional>
#include <list>
#include <utility>
#include <vector>

#include "conf/settings.h"
#include "health/following/replica_users.h"
#include "proxy/group/redis/polled_server.h"

namespace azimuth {

class UsersWatch {
 public:
  using Pairs = std::function<std::vector<ReplicaUsers::Pair>()>;

  // `pairs` returns the replicas to compare, and is called twice a second.
  UsersWatch(uv_loop_t* loop, Pairs pairs) : loop_(loop), pairs_(std::move(pairs)) {}

  // `access` is that of the other polls.
  void set_settings(const RedisSettings& redis, PolledServer::Access access);
  // Call several times a second.
  void poll();
  // Appends to `findings`.
  void describe(Findings& findings) const { findings.append_range(users_.findings()); }
  void close() { polls_.clear(); }

 private:
  Instant now() const { return {static_cast<std::int64_t>(uv_now(loop_))}; }
  PolledServer::Hooks hooks();

  uv_loop_t* loop_;
  const Pairs pairs_;
  PolledServer::Access access_;
  ReplicaUsers users_;
  std::list<PolledServer> polls_;
  Instant tick_at_;
};

}  // namespace azimuth
