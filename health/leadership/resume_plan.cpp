#include "health/leadership/resume_plan.h"

#include <algorithm>
#include <iterator>

#include "health/leadership/loaded_data.h"

namespace azimuth {

std::optional<ResumePlan> ResumePlanner::plan(const RedisOrder& order, const LocalRedis& redis,
                                              bool has_backlog, std::span<const Fork> forks) {
  if (!redis.alive || redis.diverged) return std::nullopt;
  // Redis may be neither parked nor a primary any more, and still hold just what it has loaded: it
  // may have been told to follow a leader that serves no replica any more.
  const LoadedData data = loaded_data({}, redis, {forks.begin(), forks.end()});
  const bool has_own_id = data.replid != redis.replid;
  const bool never_synced = !redis.master && !has_backlog && !has_own_id && !data.written;
  ResumePlan next{redis.replid, redis.offset, redis.replid};
  if (order.kind == OrderKind::kLead && never_synced) return next;
  if (order.kind != OrderKind::kFollow) return std::nullopt;

  // With a backlog, any change since the load would have moved the offset.
  const bool is_as_loaded = !redis.loading && has_backlog && has_own_id && !data.written;
  if (is_as_loaded) next.new_replid = data.replid;
  // Such a Redis has forgotten which database the stream had selected. So it may resume only where
  // the primary's own stream begins, since that selects one anew.
  const auto fork = std::ranges::find(forks, order.replid, &Fork::replid);
  if (fork != forks.end() && fork != forks.begin() && std::prev(fork)->replid == next.new_replid) {
    const bool is_level = redis.offset == fork->begin;
    next.pings = redis.offset + kStreamPingBytes == fork->begin;
    if (is_as_loaded && (is_level || next.pings)) return renamed_ = next;
    if (never_synced && next.pings) return next;
    if (is_level) return std::nullopt;
  }
  // For the same reason, it gives the id back if another primary has come before it could resume.
  if (redis.replid != renamed_.new_replid || redis.replid2 != renamed_.replid) return std::nullopt;
  return ResumePlan{redis.replid, redis.offset, redis.replid2};
}

}  // namespace azimuth
