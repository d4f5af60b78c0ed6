// A figure is one statistic over all worker threads. This file computes the figures, and lists
// their names in /status, INFO and /metrics. Pure.
#pragma once

#include <algorithm>
#include <array>
#include <numeric>
#include <string_view>

#include "proxy/control/admin/status.h"

namespace azimuth {

template <class Metric>  // Counter or Gauge
int64_t total_of(WorkerMetricsView workers, Metric WorkerMetrics::* metric) {
  int64_t sum = 0;
  for (const WorkerMetrics* worker : workers) sum += static_cast<int64_t>((worker->*metric).get());
  return sum;
}

template <size_t N>
auto total_of(WorkerMetricsView workers, std::array<Counter, N> WorkerMetrics::* counters) {
  std::array<uint64_t, N> sums{};
  for (const WorkerMetrics* worker : workers) {
    for (size_t i = 0; i < N; ++i) sums[i] += (worker->*counters)[i].get();
  }
  return sums;
}

struct HistogramTotal {
  std::array<uint64_t, Histogram::kBuckets> buckets{};
  uint64_t sum_us = 0;

  void add(const Histogram& more) {
    for (size_t i = 0; i < buckets.size(); ++i) buckets[i] += more.bucket(i);
    sum_us += more.sum_us();
  }
};

inline HistogramTotal total_of(WorkerMetricsView workers, Histogram WorkerMetrics::* histogram) {
  HistogramTotal sum;
  for (const WorkerMetrics* worker : workers) sum.add(worker->*histogram);
  return sum;
}

inline auto commands_by_route(WorkerMetricsView workers) {
  std::array<uint64_t, kCommandRouteNames.size()> sums{};
  for (const WorkerMetrics* worker : workers) {
    for (const auto& command : worker->commands) {
      for (size_t i = 0; i < sums.size(); ++i) sums[i] += command[i].get();
    }
  }
  return sums;
}

struct MetricLabel {
  std::string_view name = {}, value = {};
};

// One statistic over all workers, with its names in /status, INFO and /metrics. If `json`, `info`
// or `metric` is empty, that output omits the statistic.
struct WorkerFigure {
  int64_t (*read)(WorkerMetricsView workers);
  std::string_view json;  // the JSON path in /status, below "counters"
  std::string_view info;  // the key in INFO, without the prefix "azimuth_"
  std::string_view metric = {};
  // The metric's HELP text. It is empty if this entry of kRows only adds another labelled sample to
  // the metric of the previous entry.
  std::string_view help = {};
  MetricLabel label = {};
  bool is_us = false;  // the value is in microseconds, and /metrics shows seconds
};

namespace figures {

using W = WorkerMetrics;

template <auto Metric>
int64_t sum(WorkerMetricsView workers) {
  return total_of(workers, Metric);
}
template <auto Metric>
int64_t highest(WorkerMetricsView workers) {
  int64_t most = 0;
  for (const W* worker : workers) most = std::max(most, (worker->*Metric).get());
  return most;
}
template <ErrorKind Kind>
int64_t errors(WorkerMetricsView workers) {
  return static_cast<int64_t>(total_of(workers, &W::errors)[static_cast<size_t>(Kind)]);
}
inline int64_t commands(WorkerMetricsView workers) {
  const auto by_route = commands_by_route(workers);
  return static_cast<int64_t>(std::reduce(by_route.begin(), by_route.end()));
}
inline int64_t local_commands(WorkerMetricsView workers) {
  constexpr auto kLocal = static_cast<size_t>(CommandRoute::kLocal);
  return static_cast<int64_t>(commands_by_route(workers)[kLocal]);
}

// INFO prints its lines in the order of these rows. Histograms and arrays of counters (such as
// errors by kind) are not in this table: /status, INFO and /metrics each format them differently.
// clang-format off
inline constexpr WorkerFigure kRows[] = {
    {sum<&W::connections_current>, "/clients/connected", "connected_clients",
     "azimuth_client_connections", "Client connections open now."},
    {sum<&W::connections_accepted>, "/clients/accepted", "total_connections_received",
     "azimuth_client_connections_accepted_total", "Client connections accepted."},
    {commands, "", "commands_processed"},
    {local_commands, "", "commands_local"},
    {sum<&W::commands_resent>, "/commands_resent", "commands_resent",
     "azimuth_commands_resent_total",
     "Commands sent to Redis again. They were reads, or known not to have run."},
    {errors<ErrorKind::kUncertain>, "", "errors_uncertain"},
    {errors<ErrorKind::kClusterDown>, "", "errors_clusterdown"},
    {sum<&W::client_bytes_in>, "/clients/bytes_in", "client_bytes_in",
     "azimuth_client_bytes_total",
     "Bytes from (`in`) and to (`out`) clients. Labels: direction.", {"direction", "in"}},
    {sum<&W::client_bytes_out>, "/clients/bytes_out", "client_bytes_out",
     "azimuth_client_bytes_total", "", {"direction", "out"}},
    {sum<&W::buffered_bytes>, "/clients/buffered_bytes", "buffered_bytes",
     "azimuth_client_buffered_bytes",
     "Waiting requests and unread replies of all clients. See `limits.buffered_bytes_max`."},
    {sum<&W::upstream_connections>, "/upstream/connections", "upstream_connections",
     "azimuth_upstream_connections", "Connections to Redis open now."},
    {sum<&W::upstream_connects>, "/upstream/connects", "upstream_connects",
     "azimuth_upstream_connects_total", "Connections made to Redis."},
    {sum<&W::upstream_connect_failures>, "/upstream/connect_failures", "upstream_connect_failures",
     "azimuth_upstream_connect_failures_total", "Connections to Redis that could not be made."},
    {sum<&W::upstream_in_flight>, "/upstream/in_flight", "upstream_in_flight",
     "azimuth_upstream_in_flight_requests",
     "Requests sent to Redis and not yet answered."},
    {sum<&W::upstream_queued>, "/upstream/queued", "upstream_queued",
     "azimuth_upstream_queued_requests",
     "Requests that wait to be sent to Redis."},
    {sum<&W::dedicated_in_use>, "/upstream/dedicated_in_use", "dedicated_in_use",
     "azimuth_dedicated_connections",
     "Connections to Redis that serve one client at a time, as for BLPOP. They are `in_use` or "
     "`idle`. Labels: state.",
     {"state", "in_use"}},
    {sum<&W::dedicated_idle>, "/upstream/dedicated_idle", "dedicated_idle",
     "azimuth_dedicated_connections", "", {"state", "idle"}},
    {sum<&W::upstream_bytes_in>, "/upstream/bytes_in", "",
     "azimuth_upstream_bytes_total",
     "Bytes from (`in`) and to (`out`) Redis. Labels: direction.", {"direction", "in"}},
    {sum<&W::upstream_bytes_out>, "/upstream/bytes_out", "",
     "azimuth_upstream_bytes_total", "", {"direction", "out"}},
    {highest<&W::write_delay_now_us>, "/writes_delayed/now_us", "", "azimuth_write_delay_seconds",
     "The current delay of each write, for a slow replica.", {}, true},
    {sum<&W::writes_delayed>, "/writes_delayed/count", "",
     "azimuth_writes_delayed_total", "Batches of writes that were delayed for a slow replica."},
    {sum<&W::write_delay_us>, "/writes_delayed/us", "",
     "azimuth_write_delay_seconds_total",
     "The sum of all delays for slow replicas.", {}, true},
    {sum<&W::scripts_reloaded>, "/scripts_reloaded", "",
     "azimuth_scripts_reloaded_total", "Scripts loaded again after NOSCRIPT."},
    {sum<&W::floors_lost>, "/floors_lost", "", "azimuth_floors_lost_total",
     "Sessions that had written or read data which a failover then lost."},
    {sum<&W::gates_closed>, "/gates_closed", "", "azimuth_gates_closed_total",
     "How often reads moved to the primary because a replica's data could not be trusted, as when "
     "it begins a sync."},
    {sum<&W::unleased_reads>, "/reads_without_lease", "", "azimuth_reads_without_lease_total",
     "Reads of `quorum` connections that waited or went to the primary, because their replica had "
     "no read lease."},
};
// clang-format on

}  // namespace figures
}  // namespace azimuth
