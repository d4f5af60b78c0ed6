// Tests when a link between nodes times out, with short and long round trips, in virtual time.
#include "proxy/peer/link_timeouts.h"

#include "tests/catch.h"

namespace azimuth::link_timeouts_test {
namespace {

using Due = LinkTimeouts::Due;

// Simulates a link whose peer answers every PING for a minute, and then falls silent on TCP.
// Returns the milliseconds of silence until the link is closed. During the first `vouched_ms` of
// the silence, the peer still answers gossip's UDP pings.
std::uint64_t silence_borne_ms(std::uint64_t round_trip_ms, std::uint64_t vouched_ms) {
  constexpr std::uint64_t kSilentFromMs = 60'000;
  LinkTimeouts timeouts;
  timeouts.start(true, 1);
  timeouts.on_connected(milliseconds(static_cast<std::int64_t>(round_trip_ms)));
  PingRecord gossip;
  std::uint64_t pong_ms = 0;
  for (std::uint64_t now_ms = 2;; ++now_ms) {
    if (now_ms <= kSilentFromMs) timeouts.on_bytes(now_ms);
    if (now_ms <= kSilentFromMs && now_ms == pong_ms) timeouts.on_pong(now_ms);
    if (now_ms % 100 != 0) continue;
    if (now_ms < kSilentFromMs + vouched_ms) ++gossip.answers;
    if (timeouts.is_late(now_ms)) timeouts.on_gossip(gossip, now_ms);
    const Due due = timeouts.on_tick(now_ms, true);
    if (due == Due::kPing) pong_ms = now_ms + round_trip_ms;
    if (due == Due::kCloseSilent) return now_ms - kSilentFromMs;
  }
}

}  // namespace

TEST_CASE("a peer is silent 20 ms and three round trips after the first bytes that it ignores") {
  const Duration trip = milliseconds(GENERATE(0, 80));
  const auto trip_ms = static_cast<std::uint64_t>(trip.ms);
  SilenceProbe probe;
  std::uint64_t now_ms = 1000;
  now_ms += probe.on_sent(trip, now_ms);
  CHECK(probe.on_sent(trip, now_ms - 1) == 0);
  const std::uint64_t for_pong_ms = probe.on_due(trip, now_ms);
  CHECK(probe.pings());
  CHECK(for_pong_ms > trip_ms);
  CHECK(now_ms + for_pong_ms == 1020 + 3 * trip_ms);
  CHECK(probe.on_due(trip, now_ms + for_pong_ms - 1) == 1);
  CHECK(!probe.silent());
  CHECK(probe.on_due(trip, now_ms + for_pong_ms) == 0);
  CHECK(probe.silent());
  CHECK(probe.on_heard());
  CHECK(!probe.silent());
}

TEST_CASE("a slow command costs one PING, whose answer ends the doubt") {
  SilenceProbe probe;
  probe.on_sent({}, 1000);
  // The timer fires seconds late, as if this process had been paused. The peer must still get a
  // PING before it counts as silent.
  probe.on_due({}, 5000);
  CHECK(probe.pings());
  CHECK(!probe.on_heard());
  CHECK(probe.on_due({}, 9000) == 0);
  CHECK((!probe.pings() && !probe.silent()));

  LinkTimeouts timeouts;
  CHECK(timeouts.takes_extra_ping());
  CHECK(!timeouts.takes_extra_ping());
  timeouts.on_pong(9000);
  CHECK(!timeouts.round_trip().known());
  CHECK(timeouts.takes_extra_ping());
}

TEST_CASE("a line that has become long is measured although an extra PING is under way") {
  LinkTimeouts timeouts;
  timeouts.start(true, 1);
  timeouts.on_bytes(1000);
  REQUIRE(timeouts.takes_extra_ping());
  REQUIRE(timeouts.on_tick(1100, true) == Due::kPing);
  timeouts.on_pong(1600);
  timeouts.on_pong(1700);
  CHECK(timeouts.round_trip().smoothed() == milliseconds(600));
}

TEST_CASE("a near link is lost after its usual silence, whatever gossip says") {
  CHECK(silence_borne_ms(1, 0) == kLinkSilentMsMax);
  CHECK(silence_borne_ms(1, 100'000) == kLinkSilentMsMax);
}

TEST_CASE("a far link outlasts TCP's back-off only while its peer answers gossip") {
  CHECK(silence_borne_ms(250, 0) == kLinkSilentMsMax);
  CHECK(silence_borne_ms(600, 0) == 3000);
  CHECK(silence_borne_ms(250, 5100) == 5000 + kLinkSilentMsMax);
  CHECK(silence_borne_ms(250, 100'000) == 16'000);
  CHECK(silence_borne_ms(600, 100'000) == 30'000);
}

TEST_CASE("a handshake has its usual time on a short line, and three round trips on any") {
  for (const bool opener : {true, false}) {
    LinkTimeouts timeouts;
    timeouts.start(opener, 0);
    timeouts.on_connected(milliseconds(1));
    CHECK(timeouts.handshake_overdue(opener ? kLinkMakeMsMax : kLinkAcceptMsMax));
    timeouts.on_connected(milliseconds(900));
    CHECK_FALSE(timeouts.handshake_overdue(2700));
    CHECK(timeouts.handshake_overdue(30'000));
  }
}

TEST_CASE("a link's rest between two streams is no silence of its peer") {
  LinkTimeouts timeouts;
  timeouts.start(true, 1);
  timeouts.on_first_stream(1000);
  timeouts.on_stream_closed(1010);
  timeouts.on_first_stream(30'000);
  CHECK(timeouts.on_tick(30'010, true) != Due::kCloseSilent);
  timeouts.on_stream_closed(31'000);
  timeouts.on_first_stream(31'100);
  CHECK(timeouts.on_tick(30'000 + kLinkSilentMsMax, true) == Due::kCloseSilent);
}

}  // namespace azimuth::link_timeouts_test
