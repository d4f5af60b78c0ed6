// Keeps the map of a Redis Cluster fresh: polls the servers that health/shards/shard_survey.h
// wants, gives it their answers, and publishes what it decides.
#pragma once

#include <atomic>
#include <list>
#include <map>
#include <string>

#include "health/shards/shard_survey.h"
#include "proxy/base/shard_counts.h"
#include "proxy/group/follow/followed.h"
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

  // Has the map read again within 50 ms, or in a large cluster within 1 ms for each server. Any
  // thread may call it, at any rate.
  void doubt() { doubted_.store(true, std::memory_order_relaxed); }

 private:
  void on_timer() override;
  void read_counts();
  void match_polls();
  PolledServer::Hooks hooks();
  void decide() override;

  ShardCounts& counts_;
  ShardSurvey survey_;
  std::map<std::string, std::string> troubles_;  // as last logged
  ShardCounts::ByServer counted_;                // at the last round

  PolledServer::Access access_;
  std::list<PolledServer> polls_;
  Instant round_at_;
  std::atomic<bool> doubted_{false};
};

}  // namespace azimuth
