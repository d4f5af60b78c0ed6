// The JSON document of /status, made from the node's report (proxy/group/status/report.h) and the
// sums of the workers' counters. The functions are pure, except read_process_facts.
//
// Large because CounterTotals is a flat record with one sum for each metric of WorkerMetrics.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "proxy/base/metrics.h"
#include "proxy/group/status/report.h"

namespace azimuth {

using WorkerMetricsView = std::span<const WorkerMetrics* const>;

// Of this process, from /proc/self. What cannot be read stays 0.
ProcessFacts read_process_facts();

// Sums over all workers, at about one moment.
struct CounterTotals {
  std::array<uint64_t, kCommandRouteNames.size()> commands{};
  std::array<uint64_t, kReasonCount> reads{};
  std::array<uint64_t, kCutReasonNames.size()> cut{};
  std::array<uint64_t, kErrorKindNames.size()> errors{};
  std::array<uint64_t, kRefusalCauseNames.size()> refusals{};
  std::array<uint64_t, kRestStatuses.size()> rest_responses{};
  std::array<uint64_t, Histogram::kBuckets> read_latency{}, write_latency{};
  uint64_t read_latency_sum_us = 0, write_latency_sum_us = 0;
  uint64_t writes_delayed = 0, write_delay_us = 0;
  int64_t write_delay_now_us = 0;
  uint64_t client_bytes_in = 0, client_bytes_out = 0;
  uint64_t upstream_bytes_in = 0, upstream_bytes_out = 0;
  uint64_t connections_accepted = 0;
  int64_t connections_current = 0;
  uint64_t upstream_connects = 0, upstream_connect_failures = 0;
  int64_t upstream_connections = 0, upstream_queued = 0, upstream_in_flight = 0;
  uint64_t commands_resent = 0, scripts_reloaded = 0;
  uint64_t floors_lost = 0, gates_closed = 0;
  int64_t dedicated_in_use = 0, dedicated_idle = 0, buffered_bytes = 0;
};
CounterTotals add_up(WorkerMetricsView workers);

// The upper end, in microseconds, of the bucket that holds the given share (0..1) of what was
// counted; 0 if nothing was.
uint64_t quantile_us(std::span<const uint64_t> buckets, double share);

// status_json() for a user who may not run INFO: which node this is, and whether it is ready. All
// other fields are empty or zero.
std::string status_json_without_info(const NodeReport& node);

// The document of GET /status, whose fields scripts rely on; one line, no newline.
std::string status_json(const NodeReport& node, WorkerMetricsView workers);

// For AZIMUTH STATUS, whose user may not be allowed to list users or clients.
void hide_users_and_clients(ClusterReport& cluster);

}  // namespace azimuth
