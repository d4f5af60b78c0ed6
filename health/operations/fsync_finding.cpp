#include "health/operations/fsync_finding.h"

#include <string>

#include "health/operations/aof_findings.h"

namespace azimuth {

std::optional<Finding> fsync_finding(const RedisSight& sight, std::string_view fsync,
                                     std::string_view skips_on_rewrite) {
  // Skip the check while Redis is loading, because INFO then always reports the append-only file as
  // off.
  if (fsync != "always" || sight.state.loading) return std::nullopt;
  const std::string redis = "Redis at " + sight.address;
  const auto defeated = [&](const char* by, const std::string& remedy) {
    return warning_of(
        "fsync", sight.address,
        redis + " has appendfsync always, but " + by + ", so a power cut can lose `quorum` writes",
        remedy);
  };
  if (!sight.appends) return defeated("no append-only file", how_to_turn_aof_on(sight));
  if (skips_on_rewrite == "yes") {
    return defeated("also no-appendfsync-on-rewrite yes",
                    "send `CONFIG SET no-appendfsync-on-rewrite no` to any node");
  }
  return Finding{Finding::Level::kOk, "fsync", sight.address,
                 redis + " syncs each write to its disk"};
}

}  // namespace azimuth
