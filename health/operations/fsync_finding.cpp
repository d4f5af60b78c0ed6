#include "health/operations/fsync_finding.h"

#include <string>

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
        "send `CONFIG SET " + remedy + "` to any node");
  };
  if (!sight.appends) return defeated("no append-only file", "appendonly yes");
  if (skips_on_rewrite == "yes")
    return defeated("also no-appendfsync-on-rewrite yes", "no-appendfsync-on-rewrite no");
  return Finding{Finding::Level::kOk, "fsync", sight.address,
                 redis + " syncs each write to its disk"};
}

}  // namespace azimuth
