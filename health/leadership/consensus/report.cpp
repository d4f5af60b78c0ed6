#include "health/leadership/consensus/report.h"

#include <algorithm>

#include "conf/defects.h"
#include "conf/split_epoch.h"
#include "health/leadership/consensus/holding.h"
#include "health/leadership/loaded_data.h"

namespace azimuth {
namespace {

bool has_loaded(const LocalRedis& redis) { return redis.alive && !redis.loading; }

// The checkpoints of a Redis that is down or loading may describe data that is gone.
LoadedData data_to_report(const GroupState& state, const LocalRedis& redis) {
  LoadedData data = loaded_data(state, redis);
  if (!has_loaded(redis)) {
    data.checkpoint = {};
    data.fresh = false;
  }
  return data;
}

// Whether Redis is as blank as a new one, or has ended and saves nothing.
bool holds_nothing(const LoadedData& data, const LocalRedis& redis) {
  if (!has_loaded(redis)) return redis.has_ended && redis.keeps_nothing;
  return redis.empty && redis.checkpoints.empty() && data.log != LoadedData::Log::kFilled &&
         redis.offset == 0;
}

// Whether Redis may hold "unplaced" data: cluster data whose position is unknown. This happens when
// Redis does not answer, is taking a full copy, or has loaded a file without a replication id.
// Returns false after a failed full copy (`loading` without `copying`), as Redis then has no data.
bool holds_unplaced(const LoadedData& data, const GroupState& state, const LocalRedis& redis) {
  if (!state.adopted) return false;
  if (!redis.alive || redis.copying) return true;
  return !redis.loading && !redis.empty && !data.position && !state.restoring;
}

// Fills in where the data ends.
void place(Promise& promise, const LoadedData& data, const GroupState& state,
           const LocalRedis& redis) {
  // A snapshot's offset stays when somebody deletes the keys after the load. So such a Redis counts
  // only by its checkpoint, and loses against an equal file that still has keys.
  const bool is_flushed =
      redis.empty && redis.master && data.restarted() && data.written && data.fresh;
  if (data.position && !is_flushed) {
    promise.known = true;
    promise.position = base_of(history_of(state, redis), *data.position);
    if (*data.position != promise.position)
      promise.apart = 1 + data.position->offset - promise.position.offset;
    return;
  }
  promise.checkpoint = data.checkpoint.position;
  // A Redis that has loaded a log counts offsets from a start of its own.
  if (promise.alive && state.electorate.version > 0 &&
      data.source == LoadedData::Source::kSnapshot && data.log == LoadedData::Log::kNone)
    promise.position.offset = data.offset;
}

// Whether an orderly stop as the leader vouches for the data. It does not for a snapshot that ends
// before that stop, or at an unknown place.
bool is_rested(const Promise& promise, const LoadedData& data, const GroupState& state) {
  if (promise.led == 0 || state.rested != promise.led) return false;
  if (data.fresh) return true;
  if (!promise.known) return data.log != LoadedData::Log::kNone;
  return state.members.stopped_at == kNoLimit || promise.position >= state.members.stopped_at;
}

// Whether a restarted Redis has loaded every write that it acknowledged.
bool is_complete(const Promise& promise, const LoadedData& data, const MembersState& own) {
  const Holding holding = holding_in(promise);
  // A file from before the last `quorum` writes may be an old copy. A leader answers for all writes
  // of its epoch, so its file must be from that epoch. `stopped_at` needs neither test, since it is
  // where the data really ended, also at a winner that was stopped before it began its epoch.
  const bool is_synced = data.log != LoadedData::Log::kNone &&
                         holding.at_least >= own.synced_from &&
                         holding.at_least.epoch >= std::max(own.quorum_epoch, promise.led);
  const bool is_measured = holding.is_placed() || holding.ends_at_checkpoint();
  return promise.restarted && is_measured && (is_synced || holding.at_least >= own.stopped_at);
}

}  // namespace

Promise promise_about(const GroupState& state, const LocalRedis& redis, bool is_final) {
  const LoadedData data = data_to_report(state, redis);
  Promise promise;
  promise.has_redis = true;
  promise.alive = has_loaded(redis);
  place(promise, data, state, redis);
  const bool has_restarted = promise.alive && data.restarted();
  // A Redis may have no keys because it has lost its data, or because clients have deleted all keys
  // (`emptied`). Only a checkpoint, or an AOF that contains commands, proves the second case.
  const bool emptied = promise.checkpoint != Position{} ||
                       (data.log == LoadedData::Log::kFilled && state.adopted && has_restarted);
  promise.empty =
      (redis.empty && (!emptied || defective(Defect::kEmptyIsLost))) || holds_untaken(state, redis);
  promise.intact = is_final && is_intact(state, redis);
  promise.restarted = (is_final || !promise.known) && has_restarted;
  promise.checkpoints_from = state.members.checkpoints_from;
  promise.behind = state.members.behind;
  promise.accepted = majority_epoch(state);
  if (is_split_epoch(state.accepted) ? state.split.led : state.leader == state.node)
    promise.led = promise.accepted;
  // Fresh checkpoints show what a changed file lacks. Without them it must not be taken on trust.
  promise.rested = is_rested(promise, data, state) && (data.fresh || !redis.files_changed);
  promise.disk = {.complete = !redis.diverged && is_complete(promise, data, state.members),
                  .emptied = redis.empty && holding_in(promise).is_unplaced(),
                  .holds_nothing = holds_nothing(data, redis),
                  .diskless = state.members.diskless,
                  .from_aof = has_restarted && data.from_aof};
  return promise;
}

ProbeReply reply_about(const GroupState& state, const LocalRedis& redis) {
  const LoadedData data = data_to_report(state, redis);
  ProbeReply reply;
  reply.founding = state.founding;
  reply.unplaced = holds_unplaced(data, state, redis);
  reply.holds_nothing = holds_nothing(data, redis);
  if (!has_loaded(redis)) return reply;
  reply.restarted = data.restarted();
  // A former leader is `forgetful` if its data_dir was restored from an old copy
  // (notice_put_back()). Its record of epochs is then outdated, so it reports no position.
  if (!state.forgetful || state.leader != state.node) {
    if (data.position) {
      (redis.empty ? reply.at_least : reply.position) =
          base_of(history_of(state, redis), *data.position);
    }
    if (data.checkpoint.position != Position{}) reply.at_least = data.checkpoint.position;
  }
  // A node that has lost its state knows no cluster, but its checkpoint names one.
  if (state.electorate.version == 0 && !redis.checkpoints.empty()) {
    const Checkpoint last = std::ranges::max(redis.checkpoints, {}, &Checkpoint::position);
    reply.founding = last.founding;
    reply.at_least = last.position;
    reply.unplaced = true;
  }
  return reply;
}

bool is_intact(const GroupState& state, const LocalRedis& redis) {
  return has_loaded(redis) && !redis.run_id.empty() && redis.run_id == state.intact_run_id &&
         position_of(history_of(state, redis), redis);
}

bool holds_untaken(const GroupState& state, const LocalRedis& redis) {
  return state.restoring && !position_of(history_of(state, redis), redis);
}

std::uint64_t majority_epoch(const GroupState& state) {
  return is_split_epoch(state.accepted) ? state.split.accepted : state.accepted;
}

}  // namespace azimuth
