// Keeps the slot map of a Redis Cluster up to date. ShardWatch polls the servers that ShardSurvey
// (health/shards/shard_survey.h) selects, passes the replies on, and publishes the resulting map.
#pragma once

#include <atomic>
#include <list>
#include <map>
#include <string>

#include "health/shards/shard_history.h"
#include "health/shards/shard_survey.h"
#include "proxy/base/shard_counts.h"
#include "proxy/group/follow/followed.h"
#include "proxy/group/follow/near_watch.h"
#include "proxy/group/follow/users_watch.h"
#include "proxy/group/redis/polled_server.h"

namespace azimuth {

class ShardWatch final : public Followed {
 public:
  ShardWatch(uv_loop_t* loop, const ShardSettings& shards, ShardCounts& counts,
             OnTopology on_topology);

  void set_settings(const Settings& settings) override;
  void start(const TlsContexts& tls) override;
  void close() override;
  void describe(NodeReport& node) const override;
  Why why_not_ready(Why of_primary, bool starting) const override;

  // Requests a refresh of the slot map within 50 ms. With more than 50 servers, the limit is 1 ms
  // per server. Any thread may call this, at any rate.
  void doubt() { doubted_.store(true, std::memory_order_relaxed); }

 private:
  void on_timer() override;
  void ask_for_history();
  void read_counts();
  void match_polls();
  PolledServer::Hooks hooks();
  void decide() override;

  ShardCounts& counts_;
  ShardSurvey survey_;
  ShardHistory observers_;
  Instant history_due_;                               // when the observers may next ask for polls
  PlacementReport placement_ = report_placement({});  // of the published map
  std::map<std::string, std::string> troubles_;       // each server's problem, as last logged
  ShardCounts::ByServer counted_;  // the workers' counters at the last round of polls

  PolledServer::Access access_;
  std::list<PolledServer> polls_;
  NearWatch near_{loop_, access_, [this] { decide_soon(); }};
  UsersWatch users_{loop_, [this] { return survey_.replica_pairs(); }};
  Instant round_at_;
  std::atomic<bool> doubted_{false};
};

}  // namespace azimuth
