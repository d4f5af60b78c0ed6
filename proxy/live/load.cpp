#include "proxy/live/load.h"

#include <algorithm>
#include <functional>
#include <numeric>

namespace azimuth::live {
namespace {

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

// Interpolates within the bucket, as Prometheus does. Otherwise a chart would jump by factors of 2.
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

float rate_between(const Reading& before, const Reading& after, uint64_t Reading::*counter) {
  return static_cast<float>(after.*counter - before.*counter) / seconds_between(before, after);
}

Load load_between(const Reading& before, const Reading& after) {
  const Reading::Buckets reads = growth(before.reads, after.reads);
  const Reading::Buckets writes = growth(before.writes, after.writes);
  const float elapsed = seconds_between(before, after);
  Load load;
  load.writes = count_in(writes) / elapsed;
  load.reads_local = rate_between(before, after, &Reading::reads_local);
  load.reads_remote = rate_between(before, after, &Reading::reads_remote);
  // A read's place is counted when it leaves, its latency when it is answered.
  load.reads_primary =
      std::max(count_in(reads) / elapsed - load.reads_local - load.reads_remote, 0.0F);
  load.errors = rate_between(before, after, &Reading::errors);
  load.redis_errors = rate_between(before, after, &Reading::redis_errors);
  load.clients = static_cast<float>(std::max<int64_t>(after.clients, 0));
  load.read_p99_us = p99_us(reads);
  load.write_p99_us = p99_us(writes);
  return load;
}

}  // namespace azimuth::live
