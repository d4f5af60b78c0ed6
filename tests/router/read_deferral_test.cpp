// Tests when a busy connection's reads wait for its outstanding replies, to return to a replica.
#include "router/read_deferral.h"

#include "tests/catch.h"

namespace azimuth::read_deferral_test {

ReadDeferral local_reader() {
  ReadDeferral deferral;
  deferral.on_local_read();
  return deferral;
}

// Plays 100 rounds of a write and nine reads. The first `overlapping` reads of each round find the
// write in flight. Returns how many of those reads were worth deferring.
int deferred_of(ReadDeferral& deferral, int overlapping) {
  int deferred = 0;
  for (int round = 0; round < 100; ++round) {
    deferral.on_input(0);
    deferral.on_sent(1, false);
    for (int read = 0; read < 9; ++read) {
      deferral.on_input(read < overlapping ? 1 : 0);
      if (read < overlapping && deferral.pays(1, true, 0)) ++deferred;
    }
  }
  return deferred;
}

TEST_CASE("reads are deferred only while the writes leave gaps") {
  ReadDeferral deferral = local_reader();
  CHECK(deferred_of(deferral, 1) == 100);
  CHECK(deferred_of(deferral, 6) == 600);
  CHECK(deferred_of(deferral, 9) < 50);
  CHECK(deferred_of(deferral, 8) == 0);
  CHECK(deferred_of(deferral, 4) > 380);
}

TEST_CASE("a read that would not wait for its write at the replica follows that write") {
  ReadDeferral deferral = local_reader();
  deferral.on_sent(5, false);
  deferral.on_sent(2, true);
  CHECK(deferral.pays(3, true, 0));
  CHECK_FALSE(deferral.pays(3, false, 0));
  CHECK(deferral.pays(2, false, 0));
}

TEST_CASE("a diverted connection tries to return rarely, and never behind a write") {
  CHECK(ReadDeferral().diverted());
  for (const std::uint64_t now_ms : {0U, 250U, 1'000'000U}) {
    ReadDeferral deferral = local_reader();
    deferral.on_sent(1, true);
    deferral.divert(now_ms);
    CHECK_FALSE(deferral.pays(1, true, now_ms + ReadDeferral::kRetryMs - 1));
    CHECK(deferral.pays(1, true, now_ms + ReadDeferral::kRetryMs));
    deferral.on_sent(1, false);
    CHECK_FALSE(deferral.pays(1, true, now_ms + ReadDeferral::kRetryMs));
  }
}

TEST_CASE("a long row of reads is never taken for a write in flight") {
  ReadDeferral deferral = local_reader();
  for (int batch = 0; batch < 200; ++batch) {
    deferral.on_sent(1000, true);
    REQUIRE(deferral.pays(1000, false, 0));
  }
}

}  // namespace azimuth::read_deferral_test
