#include "health/operations/size_findings.h"

#include <algorithm>
#include <format>

#include "conf/letters.h"
#include "conf/text.h"
#include "conf/units.h"
#include "health/base/numbers.h"

namespace azimuth {
namespace {

constexpr std::uint64_t kSizedDataBytesMin = 64 * kMiB;
// A usual speed for saving and for loading. A grace period must also cover a slow disk.
constexpr std::uint64_t kSavedBytesPerSecond = 100'000'000, kSavedBytesPerSecondMin = 25'000'000;
// Before Redis saves, its node hands over the primary's role and drains its clients.
constexpr std::uint64_t kBeforeSaveSeconds = 20;

Finding passed_if(bool suffices, Finding warning) {
  if (!suffices) return warning;
  return {Finding::Level::kOk, warning.name, warning.subject, warning.text};
}

Finding memory_size_finding(const SizeSight& sight) {
  return passed_if(
      sight.data_bytes <= sight.memory_bytes / 3 * 2,
      warning_of("memory_size", sight.address,
                 std::format("Redis's data takes {} of {} of memory", size_text(sight.data_bytes),
                             size_text(sight.memory_bytes)),
                 std::format("give this member {}, or a save or a full copy may exhaust its memory",
                             size_text(sight.data_bytes / 3 * 5))));
}

Finding disk_size_finding(const SizeSight& sight, std::uint64_t free_bytes) {
  return passed_if(
      free_bytes >= sight.data_bytes,
      warning_of("disk_size", sight.address,
                 std::format("Redis's disk has {} free, and a save or a full copy writes up to {}",
                             size_text(free_bytes), size_text(sight.data_bytes)),
                 "enlarge that disk, or make room on it"));
}

Finding grace_period_finding(const SizeSight& sight) {
  const std::uint64_t needed_s =
      kBeforeSaveSeconds + std::max(2 * sight.save_s, sight.data_bytes / kSavedBytesPerSecondMin);
  return passed_if(
      sight.grace_s == 0 || sight.grace_s >= needed_s,
      warning_of(
          "grace_period", sight.address,
          std::format("an orderly stop needs a grace period of {} s{}", needed_s,
                      sight.grace_s == 0 ? "" : std::format(", and has {} s", sight.grace_s)),
          "raise TimeoutStopSec with `sudo systemctl edit azimuth`"));
}

Finding copy_buffer_finding(const SizeSight& sight, const ReplicaLimit& limit) {
  // A copy is a save and a load.
  const std::uint64_t copy_s =
      std::max(2 * sight.save_s, 2 * sight.data_bytes / kSavedBytesPerSecond);
  const auto holds = [&](std::uint64_t bytes, std::uint64_t excess_s) {
    return bytes == 0 || sight.write_bytes_per_s * (copy_s - std::min(copy_s, excess_s)) <= bytes;
  };
  const bool suffices = holds(limit.hard_bytes, 0) && holds(limit.soft_bytes, limit.soft_seconds);
  const std::uint64_t needed = sight.write_bytes_per_s * copy_s;
  return passed_if(
      suffices,
      warning_of("copy_buffer", sight.address,
                 std::format("a replica's buffer {} the {} that clients write during a full copy",
                             suffices ? "holds" : "cannot hold", size_text(needed)),
                 std::format("see that each member has that much memory to spare, and send CONFIG "
                             "SET {} \"replica {}mb 0 0\" to any node",
                             kBufferLimitName, needed / kMiB * 5 / 4 + 1)));
}

}  // namespace

Findings size_findings(const SizeSight& sight) {
  Findings all;
  if (sight.data_bytes < kSizedDataBytesMin) {
    if (sight.free_disk_bytes && *sight.free_disk_bytes < sight.data_bytes)
      all.push_back(disk_size_finding(sight, *sight.free_disk_bytes));
    return all;
  }
  if (sight.memory_bytes != 0) all.push_back(memory_size_finding(sight));
  if (sight.free_disk_bytes) all.push_back(disk_size_finding(sight, *sight.free_disk_bytes));
  all.push_back(grace_period_finding(sight));
  if (sight.replica_limit && sight.write_bytes_per_s != 0)
    all.push_back(copy_buffer_finding(sight, *sight.replica_limit));
  if (sight.lazy_free_off.empty()) return all;
  all.push_back(warning_of(
      "lazy_free", sight.address,
      "Redis answers nobody while it frees a huge key, which can cause one failover after another",
      "set these to yes, by CONFIG SET at any node: " + joined(sight.lazy_free_off, ", ")));
  return all;
}

Finding copies_repeat(const std::string& node, unsigned copies) {
  return problem_of(
      "copies_repeat", node,
      std::format("{} has begun {} full copies in a row without catching up", node, copies),
      "check that this member's disk has room for a copy. "
      "If the log of the Redis that sends them mentions output buffer limits, add memory, or raise "
      "client-output-buffer-limit for replicas. Otherwise see sync_broken in this node's log");
}

std::uint64_t systemd_seconds(std::string_view span) {
  std::uint64_t total_s = 0;
  while (!span.empty()) {
    const std::string_view part = take_until(span, ' ');
    const std::string_view unit =
        part.substr(std::min(part.size(), part.find_first_not_of("0123456789.")));
    if (unit == "ms" || unit == "us") continue;
    if (unit != "h" && unit != "min" && unit != "s") return 0;
    total_s += leading_number(part) * (unit == "h" ? 3600 : unit == "min" ? 60 : 1);
  }
  return total_s;
}

}  // namespace azimuth
