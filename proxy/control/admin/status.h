// Builds the replies to /status, /metrics, /tables and INFO. Each is made from the node's report
// (proxy/group/status/report.h) and the sums of the workers' counters. The functions are pure,
// except read_process_facts.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "proxy/base/metrics.h"
#include "proxy/group/status/report.h"

namespace azimuth {

using WorkerMetricsView = std::span<const WorkerMetrics* const>;

// Reads this process's memory, CPU time and number of open files. Unreadable values stay 0.
ProcessFacts read_process_facts();

// Estimates a quantile of a latency histogram, such as p99 for a `share` of 0.99. Returns the upper
// bound of the quantile's bucket in microseconds, or 0 if the histogram is empty.
uint64_t quantile_us(std::span<const uint64_t> buckets, double share);

// Returns a reduced status_json() for an ACL user who is not allowed to run INFO. It shows only
// which node this is and whether the node is ready. All other fields are empty or zero.
std::string status_json_without_info(const NodeReport& node);

// Returns the JSON of GET /status as one line, without a newline. Users' scripts rely on its
// fields.
std::string status_json(const NodeReport& node, WorkerMetricsView workers);

// The body of GET /metrics. A command that has never run gets no per-command metrics.
std::string prometheus_text(const NodeReport& node, WorkerMetricsView workers);
inline constexpr const char* kPrometheusContentType = "text/plain; version=0.0.4; charset=utf-8";
// The body of GET /tables: a self-contained HTML page that shows /status in readable form.
std::string status_page(const NodeReport& node, WorkerMetricsView workers);
// The `# Azimuth` section of INFO, in Redis's own key:value format.
std::string info_section(const NodeReport& node, WorkerMetricsView workers);

// Removes details of ACL users and clients from `cluster`. This is done for AZIMUTH STATUS, because
// the user who runs that command may lack the permission to list users or clients.
void hide_users_and_clients(ClusterReport& cluster);

}  // namespace azimuth
