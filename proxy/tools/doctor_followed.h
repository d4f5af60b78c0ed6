// The part of `azimuth doctor` that examines a Redis Cluster, or the servers and Sentinels of
// follow mode.
#pragma once

#include "health/operations/findings.h"
#include "proxy/control/run.h"

namespace azimuth {

// Examines the servers that the settings list in [shards] or [follow], and those that they name.
// A problem of a server that was merely discovered is reported as a warning. Blocks, but many
// silent servers take little longer than a few.
Findings examine_followed(const RunOptions& options);

}  // namespace azimuth
