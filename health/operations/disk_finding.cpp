#include "health/operations/disk_finding.h"

#include <algorithm>
#include <format>
#include <set>

#include "conf/limits.h"
#include "conf/quoted.h"
#include "conf/units.h"

namespace azimuth {
namespace {

// A failed save deletes its temporary file, so a full disk rarely has exactly nothing free.
constexpr std::uint64_t kFreeDiskBytesMin = kMiB, kFreeInodesMin = 8;
constexpr std::string_view kAfterMakingRoom =
    ". Keep the files of Redis and azimuth. If Redis still refuses writes then, send it BGSAVE";

}  // namespace

std::optional<Finding> disk_full(const DiskSight& disk, std::string_view folder) {
  const bool lacks_bytes = disk.free_bytes < std::min(kFreeDiskBytesMin, disk.bytes / 10);
  if (!lacks_bytes && disk.free_inodes >= std::min(kFreeInodesMin, disk.inodes / 10))
    return std::nullopt;
  return problem_of(
      "disk_full", disk.mount_point,
      std::format(
          "the disk of {} is full: {} has {} left", folder, disk.mount_point,
          lacks_bytes ? size_text(disk.free_bytes) : std::format("{} inodes", disk.free_inodes)),
      std::format("enlarge that disk, or delete files on it (`sudo du -x {} {} | sort -h | tail` "
                  "shows where){}",
                  lacks_bytes ? "-ah" : "--inodes", shell_word(disk.mount_point),
                  kAfterMakingRoom));
}

std::optional<Finding> disk_full_by_reply(const std::string& address, std::string_view error) {
  if (!error.contains("No space left on device") && !error.contains("quota exceeded"))
    return std::nullopt;
  return problem_of("disk_full", address,
                    std::format("the disk of the Redis at {} is full, as Redis reports", address),
                    std::format("enlarge that disk, or delete files on it{}", kAfterMakingRoom));
}

void blame_full_disks(Findings& findings) {
  std::set<std::string> disks;
  Findings kept;
  for (Finding& each : findings) {
    if (each.name != "disk_full" || disks.insert(each.subject).second)
      kept.push_back(std::move(each));
  }
  findings = std::move(kept);
  if (disks.empty()) return;
  for (Finding& each : findings) {
    if (each.name == "copies_repeat") each.advice = "first make room on the full disk";
  }
}

}  // namespace azimuth
