// Polls the users of the two servers that NearPrimary (health/shards/near_primary.h) compares. The
// polls have their own connections, so that a refusal or a long reply cannot disturb the polls of
// the slot map. Owned by the control thread.
#pragma once

#include <functional>
#include <list>
#include <optional>
#include <string>
#include <utility>

#include "health/shards/near_primary.h"
#include "health/shards/shard_survey.h"
#include "proxy/group/redis/polled_server.h"

namespace azimuth {

class NearWatch {
 public:
  // `access` must outlive this object. `on_news` is called when decide() may have a new result.
  NearWatch(uv_loop_t* loop, const PolledServer::Access& access, std::function<void()> on_news)
      : loop_(loop), access_(access), on_news_(std::move(on_news)) {}

  void set_zone(std::string zone) { choice_.set_zone(std::move(zone)); }
  // Call several times a second. Each server is asked once a second.
  void poll();
  // Records that a poll of the slot map took `took` at `server`.
  void on_poll(const Endpoint& server, Duration took) { choice_.on_poll(server, took, now()); }
  // Returns the near primary, or nothing if the home server is to be used. Logs each change.
  std::optional<ShardServer> decide(const ShardSurvey& survey);
  // The servers whose state decide() depends on, so that the survey has to poll them constantly.
  std::vector<Endpoint> compared() const { return choice_.compared(now()); }
  void close() { polls_.clear(); }

 private:
  Instant now() const { return {static_cast<std::int64_t>(uv_now(loop_))}; }
  PolledServer::Hooks hooks();

  uv_loop_t* loop_;
  const PolledServer::Access& access_;
  const std::function<void()> on_news_;
  NearPrimary choice_;
  std::list<PolledServer> polls_;
  Instant asked_at_;
  std::string logged_server_, logged_obstacle_;
};

}  // namespace azimuth
