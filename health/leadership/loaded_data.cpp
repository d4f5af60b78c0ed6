#include "health/leadership/loaded_data.h"

#include <utility>

#include "health/redis/parked.h"

namespace azimuth {
namespace {

LoadedData::Source source_without_id(const LocalRedis& redis) {
  using Source = LoadedData::Source;
  if (redis.empty && redis.checkpoints.empty() && !redis.has_appended) return Source::kNothing;
  // Redis 6 may have loaded the file of its last full copy, even if it saves nothing itself.
  return redis.forgets_offset || redis.release.major == 6 ? Source::kLog : Source::kUnknown;
}

LoadedData describe_data(const GroupState& state, const LocalRedis& redis,
                         const std::vector<Fork>& table, Checkpoint checkpoint) {
  using Source = LoadedData::Source;
  using Log = LoadedData::Log;
  LoadedData data;
  if (redis.forgets_offset) data.log = redis.empty ? Log::kBlank : Log::kFilled;
  if (redis.has_appended) data.log = Log::kFilled;
  data.parked = redis.primary == kParkedPrimary;
  data.same_process = redis.run_id == state.intact_run_id;
  data.position = position_of(table, redis);
  data.fresh = checkpoint.position >= state.members.checkpoints_from;
  data.checkpoint = std::move(checkpoint);

  const bool is_listed = epoch_of(table, redis.replid) != 0;
  if (!is_listed && redis.second_offset > 0) {
    // A Redis that starts as a primary takes a new id, and keeps its snapshot's as the second one.
    data.source = Source::kSnapshot;
    data.replid = redis.replid2;
    data.offset = static_cast<std::uint64_t>(redis.second_offset - 1);
    data.written = redis.offset != data.offset;
  } else if (is_listed || data.parked) {
    // A parked Redis has kept the id of its file, if that has one.
    data.source = data.parked ? Source::kSnapshot : Source::kProcess;
    if (!is_listed) data.source = source_without_id(redis);
    data.replid = redis.replid;
    data.offset = redis.offset;
  } else {
    // Without a backlog, Redis counts no offsets. So nothing would show a write.
    data.source = source_without_id(redis);
    data.written = true;
  }
  data.from_aof = data.source == Source::kLog && (redis.has_appended || redis.release.major != 6);
  return data;
}

}  // namespace

LoadedData loaded_data(const GroupState& state, const LocalRedis& redis) {
  return describe_data(state, redis, history_of(state, redis),
                       checkpoint_of(state, redis).value_or(Checkpoint{}));
}

LoadedData loaded_data(const GroupState& state, const LocalRedis& redis,
                       const std::vector<Fork>& table) {
  const auto place = [&](const Checkpoint& at) {
    return Position{epoch_of(table, at.replid), at.offset};
  };
  Checkpoint latest;
  for (const Checkpoint& each : redis.checkpoints)
    if (place(each).epoch != 0 && place(each) > place(latest)) latest = each;
  return describe_data(state, redis, table, std::move(latest));
}

}  // namespace azimuth
