// Judges whether a member's memory, disk, buffers and grace period suit its data. The rules are
// those of examples/manual/reference/redis.md#sizes. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "health/operations/findings.h"
#include "health/redis/replica_buffer.h"

namespace azimuth {

// A figure that is unset or 0 is unknown, and is not checked.
struct SizeSight {
  std::string address;  // of Redis
  std::uint64_t data_bytes = 0;
  std::uint64_t memory_bytes = 0;  // the machine's, or the container's limit
  std::optional<std::uint64_t> free_disk_bytes = {};
  std::uint64_t save_s = 0;   // how long the last snapshot or AOF rewrite took
  std::uint64_t grace_s = 0;  // the time between SIGTERM and SIGKILL
  std::uint64_t write_bytes_per_s = 0;
  std::optional<ReplicaLimit> replica_limit = {};
  std::vector<std::string> lazy_free_off = {};  // those of kLazyFreeSettings that are `no`
};

// Returns findings that are at most warnings. Below 64 MiB of data, only a lack of disk space is
// reported.
Findings size_findings(const SizeSight& sight);

// Reports that the member `node` has begun `copies` full copies without catching up.
Finding copies_repeat(const std::string& node, unsigned copies);

// Returns the whole seconds in a time span of systemd, such as "1min 30s". Returns 0 for
// "infinity", for a span of a day or more, and for any other text.
std::uint64_t systemd_seconds(std::string_view span);

}  // namespace azimuth
