// Tests that a merge is given up only when it stands still, or holds up `quorum` writes.
#include "health/merge/attempts.h"
#include "tests/catch.h"

namespace azimuth::merge::merge_attempts_test {

TEST_CASE("merge: a running save has a deadline only if quorum writes wait for the member") {
  SaveEffort effort{.taken = seconds(3600), .running = true};
  CHECK_FALSE(effort.is_overdue());
  SECTION("the attempt fails") { effort.running = false; }
  SECTION("quorum writes wait") { effort.needed = true; }
  CHECK(effort.is_overdue());
  effort.taken = seconds(6);
  CHECK_FALSE(effort.is_overdue());
  effort.will_merge = false;
  CHECK(effort.is_overdue() == effort.needed);
}

TEST_CASE("merge: attempts go on while they get further, and for five minutes after that") {
  FailedAttempts failures;
  for (std::uint64_t keys_done = 1; keys_done <= 1000; ++keys_done) failures.add(keys_done);
  Duration waited{};
  for (std::uint64_t i = 0; i < 1000 && !failures.exhausted(); ++i) {
    waited = waited + failures.pause();
    failures.add(i % 2 * 1000);
  }
  CHECK(waited.ms / 60'000 == 5);
}

}  // namespace azimuth::merge::merge_attempts_test
