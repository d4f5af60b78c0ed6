// Decides whether a Redis that has loaded a snapshot needs a handshake with the stand-in primary,
// so that it or its replicas resume without a full copy. "After an orderly stop" in
// health/redis/README.md has the three cases. Pure.
#pragma once

#include <optional>
#include <span>

#include "health/leadership/group_state.h"
#include "health/redis/local_redis.h"
#include "health/redis/stand_in_handshake.h"
#include "health/redis/stream_ping.h"

namespace azimuth {

class ResumePlanner {
 public:
  // Returns the handshake that `redis` needs before it carries out `order`, if any.
  std::optional<ResumePlan> plan(const RedisOrder& order, const LocalRedis& redis, bool has_backlog,
                                 std::span<const Fork> forks);

 private:
  ResumePlan renamed_;  // the last plan that gave Redis the id of its snapshot
};

}  // namespace azimuth
