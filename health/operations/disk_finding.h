// Judges whether a disk is full, for `azimuth doctor`. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "health/operations/findings.h"

namespace azimuth {

// A file system, as statvfs() describes it. A total of 0 means that it has no such limit.
struct DiskSight {
  std::string mount_point;
  std::uint64_t bytes = 0, free_bytes = 0;
  std::uint64_t inodes = 0, free_inodes = 0;
};

// Returns a problem if `disk` has next to no room, or next to no inodes. `folder` describes what
// lies on it, such as "node.data_dir".
std::optional<Finding> disk_full(const DiskSight& disk, std::string_view folder);
// Returns a problem if `error`, a reply of the Redis at `address`, says that its disk is full.
std::optional<Finding> disk_full_by_reply(const std::string& address, std::string_view error);

// Leaves one finding for each full disk, and points the advice for repeated copies at it.
void blame_full_disks(Findings& findings);

}  // namespace azimuth
