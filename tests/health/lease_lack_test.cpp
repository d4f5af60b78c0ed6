// Tests when a replica is reported to lack its read lease, and for which cause.
#include "health/replication/lease_lack.h"

#include <utility>

#include "health/operations/lease_lack_finding.h"
#include "tests/catch.h"

namespace azimuth::lease_lack_test {

using Cause = LeaseLack::Cause;

struct Replica {
  // The leader answers each renewal for `span_s`, after `trip_ms`.
  void renew(std::int64_t span_s, std::int64_t trip_ms, bool granted) {
    for (const Instant end = now + seconds(span_s); now < end; now = now + kReadLeaseRenewal) {
      const Instant asked = now - milliseconds(trip_ms);
      watch.on_answer(now, asked);
      if (granted) until = asked + kReadLeaseLasts;
      watch.on_lease(now, epoch, until);
    }
  }
  void rest(std::int64_t span_s) { now = now + seconds(span_s); }
  Cause cause() const { return watch.lack(now).cause; }

  LeaseLackWatch watch;
  Instant now{100'000}, until;
  std::uint64_t epoch = 1;
};

TEST_CASE("a lasting lack of the read lease is reported with its cause") {
  const auto cause_after = [](std::int64_t trip_ms, bool granted) {
    Replica replica;
    replica.renew(20, 1, true);
    replica.renew(12, trip_ms, granted);
    if (replica.cause() != Cause::kNone)
      CHECK(std::cmp_equal(replica.watch.lack(replica.now).round_trip_ms, trip_ms));
    return replica.cause();
  };
  CHECK(cause_after(1, true) == Cause::kNone);
  CHECK(cause_after(20, true) == Cause::kNone);
  CHECK(cause_after(38, true) == Cause::kNone);
  CHECK(cause_after(46, true) == Cause::kTooFar);
  CHECK(cause_after(60, true) == Cause::kTooFar);
  CHECK(cause_after(20, false) == Cause::kFarther);
  CHECK(cause_after(1, false) == Cause::kTrails);
}

TEST_CASE("a stall, a silent leader, rare reads and a failover are no lack of the read lease") {
  Replica replica;
  replica.renew(6, 1, false);
  CHECK(replica.cause() == Cause::kNone);
  replica.rest(8);
  replica.renew(1, 1, true);
  CHECK(replica.cause() == Cause::kNone);
  for (int read = 0; read < 5; ++read) {
    replica.rest(10);
    replica.renew(2, 60, true);
    CHECK(replica.cause() == Cause::kNone);
  }
  replica.rest(15);
  replica.renew(6, 1, false);
  ++replica.epoch;
  replica.renew(6, 1, false);
  CHECK(replica.cause() == Cause::kNone);
}

TEST_CASE("the report of a lacking read lease ends without flapping") {
  Replica replica;
  replica.renew(20, 20, false);
  SECTION("when the lease is back") {
    replica.renew(8, 1, true);
    CHECK(replica.cause() != Cause::kNone);
    replica.renew(3, 1, true);
  }
  SECTION("when the reads have ended") { replica.rest(11); }
  CHECK(replica.cause() == Cause::kNone);
}

TEST_CASE("a lacking read lease is a warning that gives the distance or blames the load") {
  const Finding far = lease_lack_finding("b", {Cause::kTooFar, 60});
  CHECK(far.level == Finding::Level::kWarning);
  CHECK(far.subject == "b");
  CHECK(far.text.ends_with("takes 60 ms, and a lease covers 34 ms"));
  CHECK(far.advice.starts_with("bring b and the primary closer"));
  CHECK(lease_lack_finding("b", {Cause::kTrails, 1}).advice.starts_with("look for slow commands"));
}

}  // namespace azimuth::lease_lack_test
