// Tests when `azimuth doctor` calls a disk full.
#include "health/operations/disk_finding.h"

#include "health/operations/size_findings.h"
#include "tests/catch.h"

namespace azimuth::disk_finding_test {
namespace {

std::string said_of(const DiskSight& disk) {
  return disk_full(disk, "the data").value_or(Finding{}).text;
}

TEST_CASE("a disk is full without room or without inodes, but not for being small or unlimited") {
  CHECK(said_of({"/var", 100 * kMiB, 4096, 1000, 500}).starts_with("the disk of the data is full"));
  CHECK(said_of({"/var", 100 * kMiB, 50 * kMiB, 1000, 0}).ends_with("has 0 inodes left"));
  CHECK(said_of({"/var", 1000 * kMiB, 2 * kMiB, 1000, 500}).empty());
  CHECK(said_of({"/var", 256 * kKiB, 200 * kKiB, 20, 7}).empty());
  CHECK(said_of({"/var"}).empty());
}

TEST_CASE("a full disk is reported once, and repeated copies are blamed on it") {
  const std::optional<Finding> full =
      disk_full_by_reply("here", "MISCONF Errors writing to the AOF file: No space left on device");
  REQUIRE(full);
  CHECK_FALSE(disk_full_by_reply("here", "MISCONF Errors writing to the AOF file: I/O error"));
  Findings all = {copies_repeat("a", 3)};
  blame_full_disks(all);
  CHECK(all[0].advice.contains("memory"));
  all.insert(all.end(), 2, full.value_or(Finding{}));
  blame_full_disks(all);
  CHECK(all.size() == 2);
  CHECK_FALSE(all[0].advice.contains("memory"));
}

}  // namespace
}  // namespace azimuth::disk_finding_test
