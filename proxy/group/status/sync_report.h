// How replicas catch up, for /status and /metrics: the syncs that this node's Redis has served and
// received, and the replication backlog that lets a replica avoid a full copy. Pure.
#pragma once

#include <string>
#include <vector>

#include "health/redis/redis_pilot.h"
#include "health/replication/catch_up.h"
#include "health/replication/copy_queue.h"

namespace azimuth {

struct SyncsReport {
  // As a source: the full copies for other replicas, and their totals.
  std::vector<CopyReport> copies;
  CopyQueue::Counts given;
  // As a replica: the sync in progress, or else the last one.
  CatchUpState state = CatchUpState::kNone;
  SyncHow how = SyncHow::kFull;
  std::string source, reason;
  CopyProgress progress;
  double seconds = 0;
  SyncCounts got;  // totals of all syncs received
  RedisNumbers redis;
};

}  // namespace azimuth
