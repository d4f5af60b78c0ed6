// The `# Azimuth` section of INFO: key:value lines, as Redis writes its own sections. Pure.
#pragma once

#include <string>

#include "proxy/control/admin/status.h"

namespace azimuth {

std::string info_section(const NodeReport& node, WorkerMetricsView workers);
inline WorkerMetricsView add_up(WorkerMetricsView workers) { return workers; }

}  // namespace azimuth
