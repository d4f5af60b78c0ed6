// Tests how often a replica retries a full resync (a "copy") that keeps failing.
#include "health/replication/copy_retry.h"

#include "tests/catch.h"

namespace azimuth::copy_retry_test {

namespace {

// Returns how many full resyncs start within `span` if each fails after 50 ms.
int copies_within(CopyRetry& retry, Instant& now, Duration span) {
  const Instant end = now + span;
  int copies = 0;
  while ((now = later_of(now, retry.next_at())) < end) {
    ++copies;
    retry.on_copy();
    now = now + milliseconds(50);
    retry.on_end(now, 0);  // 0 selects the shortest random pause
  }
  return copies;
}

}  // namespace

TEST_CASE("copies that come to nothing are repeated once at once, then ever more slowly") {
  CopyRetry retry;
  Instant now{1000};
  CHECK(copies_within(retry, now, seconds(20)) <= 5);
  copies_within(retry, now, seconds(600));
  // By now each pause is a random time from 30 to 60 s, so at most 20 attempts fit into 600 s.
  CHECK(copies_within(retry, now, seconds(600)) <= 20);
  CHECK(retry.next_at() <= now + seconds(60));

  // A successful full resync resets the back-off.
  retry.on_copy();
  retry.on_taken();
  retry.on_end(now, 0);
  retry.on_copy();
  retry.on_end(now, 0);
  CHECK(retry.next_at() <= now);
  retry.on_copy();
  retry.on_end(now, 0);
  CHECK(retry.next_at() > now);
}

TEST_CASE("what ends for another reason is no failure") {
  CopyRetry retry;
  const Instant now{1000};
  for (int i = 0; i < 5; ++i) {
    retry.on_end(now, 0);  // no copy was under way
    retry.on_copy();
    retry.on_called_off();
    retry.on_end(now, 0);
  }
  retry.on_copy();
  retry.on_end(now, 0);  // the first failure, which has no pause
  CHECK(retry.next_at() <= now);
}

}  // namespace azimuth::copy_retry_test
