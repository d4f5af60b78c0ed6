// Tests the rules of read leases (I19), at the leader and at a holder.
#include "health/replication/read_leases.h"

#include "tests/catch.h"

namespace azimuth::read_leases_test {

constexpr std::uint64_t kLed = 7;

// A leader whose predecessor's leases have ended by the time 1000.
struct Granting {
  Granting() { grantor.lead({0}, kLed); }
  std::optional<std::uint64_t> ask(std::int64_t ms, std::uint64_t written) {
    grantor.on_question({ms}, "b", {kLed, 0});
    return grantor.grant({ms}, "b", {ms}, {kLed, written});
  }
  std::uint64_t safe(std::int64_t ms, std::uint64_t copied) {
    grantor.on_writes_waiting({ms});
    return grantor.limit({ms}, {kLed, copied}).offset;
  }
  void report(std::int64_t ms, std::uint64_t offset) {
    grantor.on_report({ms}, "b", {kLed, offset});
  }
  LeaseGrantor grantor;
};

TEST_CASE_METHOD(Granting, "I19: a new leader waits out the leases of its predecessor") {
  CHECK(grantor.limit({55}, {kLed, 10}) == Position{});
  CHECK(grantor.next_wakeup() == Instant{56});
  grantor.lead({56}, kLed);
  CHECK(safe(56, 10) == 10);
  CHECK(grantor.next_wakeup() == kNever);
  grantor.lead({60}, kLed + 1);
  CHECK(grantor.limit({115}, {kLed + 1, 10}) == Position{});
  CHECK(grantor.limit({200}, {kLed, 20}) == Position{});
}

TEST_CASE_METHOD(Granting, "I19: the safe offset does not pass a holder") {
  REQUIRE(ask(1000, 10) == 10U);
  CHECK(safe(1001, 30) == 10);
  grantor.on_report({1002}, "b", {kLed - 1, 30});
  grantor.on_report({1002}, "c", {kLed, 30});
  report(1002, 20);
  CHECK(safe(1002, 30) == 20);
  grantor.on_question({1004}, "b", {kLed, 30});
  CHECK(safe(1004, 30) == 30);
  CHECK(grantor.waited() == milliseconds(3));
}

TEST_CASE_METHOD(Granting, "I19: a write waits for the oldest lease, and not for its renewals") {
  REQUIRE(ask(1000, 10));
  REQUIRE(ask(1016, 30));
  CHECK(safe(1055, 30) == 10);
  CHECK(grantor.next_wakeup() == Instant{1056});
  CHECK(safe(1056, 30) == 30);
  CHECK(grantor.all_ended() == Instant{1072});
  CHECK(safe(1072, 99) == 99);
}

TEST_CASE_METHOD(Granting, "I19: a floor covers what was acknowledged after Redis's answer") {
  REQUIRE(safe(1000, 30) == 30);
  CHECK(ask(1000, 10) == 30U);
  CHECK_FALSE(grantor.grant({1000}, "b", {1000}, {kLed - 1, 40}));
}

TEST_CASE_METHOD(Granting, "I19: a ROLE that answers late does not undercut a newer lease") {
  REQUIRE(ask(1016, 30) == 30U);
  CHECK(grantor.grant({1020}, "b", {1000}, {kLed, 10}) == 30U);
}

TEST_CASE_METHOD(Granting, "I17: renewals without a new ROLE do not prolong a write's wait") {
  REQUIRE(ask(1000, 10));
  REQUIRE(safe(1001, 30) == 10);
  CHECK(ask(1005, 10) == 30U);
  CHECK(safe(1056, 30) == 30);
}

TEST_CASE_METHOD(Granting, "I17: a late member gets no read lease") {
  REQUIRE(ask(1000, 10));
  safe(1000, 20);
  CHECK(ask(1010, 20));
  CHECK_FALSE(ask(1011, 20));
  report(1015, 20);
  std::int64_t back_ms = 2015;
  SECTION("for a second, if no further write measures it") {}
  SECTION("for longer, if it stays late") {
    CHECK(safe(1100, 30) == 30);
    report(1115, 30);
    back_ms = 2115;
  }
  SECTION("for much longer, if it is late again afterwards") {
    CHECK(ask(2300, 20));
    safe(2300, 30);
    report(2315, 30);
    safe(9000, 30);
    back_ms = 10'315;
  }
  SECTION("only briefly, if it is punctual again") {
    safe(1100, 30);
    report(1101, 30);
    back_ms = 1165;
  }
  SECTION("only briefly, if its next report is the first of all") {
    report(1030, 30);
    safe(1030, 30);
    back_ms = 1165;
  }
  SECTION("for a second, if its report is the first of all but lags behind the primary") {
    CHECK_FALSE(ask(1020, 30));
    report(1030, 25);
  }
  SECTION("for much longer, if it is late again after a time without reads") {
    safe(6000, 20);
    CHECK(ask(6000, 20));
    safe(6000, 30);
    report(6015, 30);
    back_ms = 14'015;
  }
  CHECK_FALSE(ask(back_ms - 1, 30));
  CHECK(ask(back_ms, 30));
}

TEST_CASE_METHOD(Granting, "a holder owes no report while no quorum write waits") {
  REQUIRE(ask(1000, 10));
  grantor.limit({1000}, {kLed, 20});
  grantor.limit({1040}, {kLed, 20});
  CHECK(ask(1040, 20));
  CHECK(grantor.waited() == Duration{});
}

// A member at offset 10 that has asked at the time 1000.
struct Leasing {
  Leasing() {
    holder.follow(kLed, false);
    holder.on_applied({kLed, 10});
    holder.ask({1000});
  }
  LeaseStanding at(std::int64_t ms) const { return holder.held().at({ms}, kLed).standing; }
  LeaseHolder holder;
};

TEST_CASE_METHOD(Leasing, "I19: a read lease counts from its question") {
  CHECK(at(1000) == LeaseStanding::kAwaited);
  holder.on_answer({1005}, {1000}, {kLed, 10}, true);
  CHECK(at(1049) == LeaseStanding::kHeld);
  CHECK(at(1050) == LeaseStanding::kAwaited);
  CHECK(holder.held().at({1010}, kLed + 1).standing == LeaseStanding::kAwaited);
  holder.follow(kLed + 1, false);
  CHECK(holder.held().at({1010}, kLed + 1).standing == LeaseStanding::kAwaited);
}

TEST_CASE_METHOD(Leasing, "I19: a read needs the floor, and all that the member has reported") {
  holder.on_answer({1001}, {1000}, {kLed, 20}, true);
  CHECK(at(1001) == LeaseStanding::kRefused);
  holder.on_applied({kLed, 30});
  holder.on_applied({kLed, 25});  // Redis has restarted
  CHECK(holder.held().at({1002}, kLed).admits(30));
  CHECK_FALSE(holder.held().at({1002}, kLed).admits(29));
}

TEST_CASE_METHOD(Leasing, "I19: only a grant for this process and epoch is a lease") {
  holder.on_answer({1001}, {999}, {kLed, 10}, true);
  holder.on_answer({1001}, {1002}, {kLed, 10}, true);
  holder.on_answer({1001}, {1000}, {kLed - 1, 10}, true);
  CHECK(at(1001) == LeaseStanding::kAwaited);
  holder.on_answer({1001}, {1000}, {kLed, 0}, false);
  CHECK(at(1001) == LeaseStanding::kRefused);
}

TEST_CASE_METHOD(Leasing, "I19: a holder has caught up once it has the epoch's first proof") {
  holder.on_proof({kLed - 1, 5});
  CHECK_FALSE(holder.has_caught_up());
  holder.on_proof({kLed, 20});
  CHECK_FALSE(holder.has_caught_up());
  holder.on_proof({kLed, 40});
  holder.on_applied({kLed, 20});
  CHECK(holder.has_caught_up());
  holder.follow(kLed + 1, false);
  holder.on_applied({kLed + 1, 50});
  CHECK_FALSE(holder.has_caught_up());
}

TEST_CASE_METHOD(Leasing, "read leases are asked for only on demand") {
  CHECK_FALSE(holder.is_wanted({1000}));
  holder.want({1000});
  CHECK(holder.is_wanted({2999}));
  CHECK_FALSE(holder.is_wanted({3000}));
  holder.follow(kLed, true);
  CHECK_FALSE(holder.is_wanted({1000}));
  CHECK(at(1000) == LeaseStanding::kExempt);
}

TEST_CASE("read leases cover the voters and sidecars of the primary's region") {
  NodeRecord leader;
  leader.id = "a";
  leader.leases_reads = true;
  NodeRecord node = leader;
  node.id = "b";
  CHECK(why_lease_exempt(node, true, leader, kLed).empty());
  CHECK(why_lease_exempt(node, false, leader, kLed) == "b is a non-voting replica");
  node.member = false;
  CHECK(why_lease_exempt(node, false, leader, kLed).empty());
  node.region = "far";
  CHECK(why_lease_exempt(node, true, leader, kLed) == "b is outside the primary's region");
  leader.leases_reads = false;
  CHECK(why_lease_exempt(node, true, leader, kLed) == "a runs an older release");
}

}  // namespace azimuth::read_leases_test
