// The warning that azimuth itself limits the writes (BackPressure::workers_are_limit). Pure.
#pragma once

#include <string>

#include "health/operations/findings.h"

namespace azimuth {

// `node` is the primary's node.
inline Finding workers_finding(const std::string& node) {
  return warning_of("workers_at_limit", node,
                    "writes come faster than azimuth at " + node +
                        " can carry them to the replicas, so bulk writes wait",
                    "if the members have idle cores, raise node.workers and restart them");
}

}  // namespace azimuth
