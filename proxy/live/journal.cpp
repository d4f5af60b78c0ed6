#include "proxy/live/journal.h"

#include <algorithm>
#include <functional>
#include <numeric>
#include <utility>

namespace azimuth::live {
namespace {

// A replica counts as lagging if its offset is more than this far behind the primary's. The two
// offsets are sampled at different moments, so a smaller difference means little.
constexpr uint64_t kOffsetsFarApart = 4 * kMiB;

float seconds_between(const Reading& before, const Reading& after) {
  return static_cast<float>(std::max<int64_t>((after.at - before.at).ms, 1)) / 1000;
}

Reading::Buckets growth(const Reading::Buckets& before, Reading::Buckets after) {
  std::transform(after.begin(), after.end(), before.begin(), after.begin(), std::minus<>());
  return after;
}

float count_in(const Reading::Buckets& buckets) {
  return static_cast<float>(std::accumulate(buckets.begin(), buckets.end(), uint64_t{0}));
}

// Returns the 99th percentile of a latency histogram, in microseconds. It interpolates within the
// bucket, as Prometheus does, because a chart would otherwise jump by factors of 2.
float p99_us(const Reading::Buckets& buckets) {
  float rank = count_in(buckets) * 0.99F;
  for (size_t i = 0; i < buckets.size(); ++i) {
    const auto count = static_cast<float>(buckets[i]);
    if (count > 0 && rank <= count) {
      return static_cast<float>(Histogram::upper_us(i)) * (1 + rank / count) / 2;
    }
    rank -= count;
  }
  return 0;
}

// How fast one counter grew, per second.
float rate_between(const Reading& before, const Reading& after, uint64_t Reading::* counter) {
  return static_cast<float>(after.*counter - before.*counter) / seconds_between(before, after);
}

// Returns the load between two readings, with `lag_bytes` left at 0.
Load load_between(const Reading& before, const Reading& after) {
  const Reading::Buckets reads = growth(before.reads, after.reads);
  const Reading::Buckets writes = growth(before.writes, after.writes);
  const float elapsed = seconds_between(before, after);
  Load load;
  load.writes = count_in(writes) / elapsed;
  load.reads_local = rate_between(before, after, &Reading::reads_local);
  load.reads_remote = rate_between(before, after, &Reading::reads_remote);
  // The primary's reads are all reads minus those at replicas. The result is clamped, because it
  // can be negative: a replica read is counted when it is sent, but enters the total only when it
  // is answered.
  load.reads_primary =
      std::max(count_in(reads) / elapsed - load.reads_local - load.reads_remote, 0.0F);
  load.errors = rate_between(before, after, &Reading::errors);
  load.redis_errors = rate_between(before, after, &Reading::redis_errors);
  load.clients = static_cast<float>(std::max<int64_t>(after.clients, 0));
  load.read_p99_us = p99_us(reads);
  load.write_p99_us = p99_us(writes);
  return load;
}

Activity activity_of(const RedisFacts& redis, CatchUpState sync) {
  if (redis.status == RedisStatus::kDown) return Activity::kGone;
  if (redis.loading || sync == CatchUpState::kLoading) return Activity::kLoadingData;
  if (redis.status == RedisStatus::kStuck) return Activity::kSilent;
  if (sync == CatchUpState::kWaiting) return Activity::kAwaitingCopy;
  return sync == CatchUpState::kCopying ? Activity::kTakingCopy : Activity::kServing;
}

std::string server_of(const RedisFacts& redis) {
  if (!redis.valkey_version.empty()) return "Valkey " + redis.valkey_version;
  return redis.version.empty() ? "" : "Redis " + redis.version;
}

std::string trouble_at(const NodeReport& node) {
  if (node.redis && !node.redis->reason.empty()) return node.redis->reason;
  if (!node.primary) return "";  // The page's headline already explains a missing primary.
  return (node.ready ? node.why : node.not_ready_reason).text(Spelling::kShell);
}

std::vector<ReplicaLag> measured_lags(const NodeReport& node) {
  std::vector<ReplicaLag> lags;
  for (const MemberStatus& each : node.members) {
    // Skip a replica at offset 0. It has not finished its first full resync, so it has no
    // meaningful lag.
    if (!each.alive || each.role != NodeRole::kReplica || each.position.offset == 0) continue;
    if (each.pressure || !node.cluster) lags.push_back(lag_of(each));
  }
  std::sort(lags.begin(), lags.end(),
            [](const auto& a, const auto& b) { return a.bytes > b.bytes; });
  return lags;
}

}  // namespace

void Load::include(const Load& other) {
  for (const Figure& figure : kFigures) {
    float& own = this->*figure.field;
    own = figure.adds_up ? own + other.*figure.field : std::max(own, other.*figure.field);
  }
}

Reading read_counters(Instant now, std::span<const WorkerMetrics* const> workers) {
  Reading sum;
  sum.at = now;
  for (const WorkerMetrics* worker : workers) {
    for (size_t i = 0; i < Histogram::kBuckets; ++i) {
      sum.reads[i] += worker->read_latency.bucket(i);
      sum.writes[i] += worker->write_latency.bucket(i);
    }
    sum.reads_local += worker->reads_by_reason[static_cast<size_t>(Reason::kReadLocal)].get();
    sum.reads_remote += worker->reads_by_reason[static_cast<size_t>(Reason::kReadRegion)].get();
    for (size_t i = 0; i < worker->errors.size(); ++i) {
      const bool from_redis = i == static_cast<size_t>(ErrorKind::kRedis);
      (from_redis ? sum.redis_errors : sum.errors) += worker->errors[i].get();
    }
    sum.errors += worker->connections_cut[static_cast<size_t>(CutReason::kUpstream)].get();
    sum.clients += worker->connections_current.get();
    for (size_t i = 0; i < sum.refusals.size(); ++i) sum.refusals[i] += worker->refusals[i].get();
    sum.pause = std::max(sum.pause, Pause{static_cast<uint64_t>(worker->pause_epoch.get()),
                                          static_cast<uint64_t>(worker->pause_ms.get())});
  }
  return sum;
}

ReplicaLag lag_of(const MemberStatus& member) {
  if (!member.pressure)
    return {member.id, member.lag_bytes, 0, member.lag_bytes > kOffsetsFarApart};
  const MemberPressure& measured = *member.pressure;
  return {member.id, measured.lag_bytes, static_cast<uint64_t>(measured.age_ms),
          measured.position > 0};
}

void Journal::observe(const NodeReport& node) {
  const SyncsReport* const sync =
      node.cluster && node.cluster->syncs ? &*node.cluster->syncs : nullptr;
  vitals_.epoch = node.epoch;
  if (node.redis) {
    vitals_.server = server_of(*node.redis);
    vitals_.usage = node.redis->usage;
    vitals_.activity = activity_of(*node.redis, sync ? sync->state : CatchUpState::kNone);
  }
  vitals_.trouble = trouble_at(node);
  vitals_.writes_fail = node.redis && node.redis->writes_fail;
  vitals_.lags = measured_lags(node);
  vitals_.load.lag_bytes = vitals_.lags.empty() ? 0 : static_cast<float>(vitals_.lags[0].bytes);
  if (!node.cluster) return;
  vitals_.write_delay_us = node.cluster->write_delay_us;
  const StepsByMember& steps = node.cluster->steps;
  vitals_.step = steps.contains(node.id) ? steps.at(node.id) : LongStep{};
  vitals_.lease_lack = node.cluster->lease_lack;
  vitals_.workers_are_limit = node.cluster->workers_are_limit;
  vitals_.source.clear();
  for (const auto& [member, source] : node.cluster->sources) {
    if (member == node.id) vitals_.source = source;
  }
  if (sync != nullptr && vitals_.activity == Activity::kTakingCopy) {
    vitals_.source = sync->source;
    vitals_.copy_percent = static_cast<float>(sync->progress.percent().value_or(0));
  }
}

std::optional<int64_t> Journal::record(const NodeReport& node, Reading reading) {
  if (node.cluster) {
    for (const PeerReport& peer : node.cluster->peers) {
      reading.stream_bytes += peer.in.plain[static_cast<size_t>(LinkKind::kTunnels)];
      reading.stream_wire_bytes += peer.in.wire[static_cast<size_t>(LinkKind::kTunnels)];
    }
  }
  // The workers count every read at this node's Redis as local. While this node is the primary,
  // leave those reads out, so that the page shows them as reads at the primary.
  const uint64_t local = reading.reads_local - std::exchange(counted_local_, reading.reads_local);
  reading.reads_local =
      (last_ ? last_->reads_local : 0) + (node.role == NodeRole::kPrimary ? 0 : local);
  if (!last_) last_ = slot_start_ = reading;
  vitals_.load = load_between(*last_, reading);
  vitals_.cpu_percent = rate_between(*last_, reading, &Reading::cpu_us) / 1e4F;
  vitals_.stream_rate = rate_between(*last_, reading, &Reading::stream_bytes);
  vitals_.stream_wire_rate = rate_between(*last_, reading, &Reading::stream_wire_bytes);
  vitals_.pause = reading.pause;
  for (size_t i = 0; i < reading.refusals.size(); ++i) {
    vitals_.refusals[i] = reading.refusals[i] - refusals_.front()[i];
  }
  refusals_.push_back(reading.refusals);
  if (refusals_.size() > kRefusalSeconds) refusals_.pop_front();
  last_ = reading;
  observe(node);

  slot_lag_bytes_ = std::max(slot_lag_bytes_, vitals_.load.lag_bytes);
  const int64_t slot = slot_of(slot_start_.at);
  if (slot == slot_of(reading.at)) return std::nullopt;
  Load& sample = history_[slot] = load_between(slot_start_, reading);
  sample.lag_bytes = std::exchange(slot_lag_bytes_, 0);
  slot_start_ = reading;
  history_.erase(history_.begin(), history_.upper_bound(slot - kSlotsKept));
  return slot;
}

}  // namespace azimuth::live
