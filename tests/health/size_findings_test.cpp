// Tests what `azimuth doctor` says about the size of a member's data.
#include "health/operations/size_findings.h"

#include "tests/catch.h"

namespace azimuth::size_findings_test {
namespace {

constexpr std::uint64_t kGigabyte = 1'000'000'000;

std::string warnings_at(const SizeSight& sight) {
  std::string names;
  for (const Finding& each : size_findings(sight)) {
    if (each.level != Finding::Level::kOk) names += each.name + " ";
  }
  return names;
}

TEST_CASE("a member that is sized as the checklist says passes, and each shortage is named") {
  SizeSight sight{.address = "here",
                  .data_bytes = 25 * kGigabyte,
                  .memory_bytes = 42 * kGigabyte,
                  .free_disk_bytes = 25 * kGigabyte,
                  .grace_s = 1020,
                  .write_bytes_per_s = 10'000'000,
                  .replica_limit = ReplicaLimit{8 * kGigabyte, 0, 0}};
  CHECK(warnings_at(sight).empty());
  SECTION("a slow disk") {
    sight.save_s = 600;
    CHECK(warnings_at(sight) == "grace_period copy_buffer ");
  }
  SECTION("a soft limit") {
    sight.replica_limit = ReplicaLimit{0, 64 * kMiB, 60};
    CHECK(warnings_at(sight) == "copy_buffer ");
  }
  SECTION("more data") {
    sight.data_bytes = 30 * kGigabyte;
    CHECK(warnings_at(sight) == "memory_size disk_size grace_period ");
  }
  SECTION("keys are freed in the foreground") {
    sight.lazy_free_off = {"lazyfree-lazy-expire"};
    CHECK(warnings_at(sight) == "lazy_free ");
    sight.data_bytes = kMiB;
    CHECK(size_findings(sight).empty());
  }
  SECTION("little data, and less room on the disk") {
    sight.data_bytes = 30 * kMiB;
    sight.free_disk_bytes = 5 * kMiB;
    CHECK(warnings_at(sight) == "disk_size ");
  }
}

TEST_CASE("a size that is unknown causes no warning") {
  CHECK(warnings_at({"here", 25 * kGigabyte}).empty());
}

TEST_CASE("systemd's time spans are read in seconds") {
  CHECK(systemd_seconds("5min") == 300);
  CHECK(systemd_seconds("1h 1min 30.500000s") == 3690);
  for (const char* const other : {"", "infinity", "1d 5s"}) CHECK(systemd_seconds(other) == 0);
}

}  // namespace
}  // namespace azimuth::size_findings_test
