// Tests a stream's flow-control window on a simulated network link, in steps of a millisecond.
#include "proxy/peer/stream_window.h"

#include <deque>

#include "tests/catch.h"

namespace azimuth::stream_window_test {

namespace {

// Simulates a sender, a receiver and the network link between them. Rates are in bytes per
// millisecond, so 1,000 means one megabyte per second.
struct Flow {
  struct Piece {
    std::int64_t due_ms;
    std::size_t bytes;
  };
  ReceiveWindow window;
  std::size_t credit;
  std::size_t offered = 20'000;
  std::size_t user_rate = SIZE_MAX;
  std::int64_t there_ms = 125, back_ms = 125;
  std::size_t others = 0;

  std::int64_t now_ms = 0;
  std::deque<Piece> data, credits;
  std::size_t sent_lately = 0, taken = 0;
  // The bytes that the receiver has buffered for its consumer, now and at the peak.
  std::size_t kept = 0, kept_most = 0;

  explicit Flow(Taker taker, std::size_t first = kStreamWindowBytes)
      : window(first, taker), credit(first) {}

  std::size_t size() const { return window.first() + window.grown(); }
  // Runs for `ms` milliseconds, and returns the consumer's rate in bytes per millisecond.
  std::size_t run(std::size_t ms) {
    const std::size_t before = taken;
    for (std::size_t i = 0; i < ms; ++i, ++now_ms) {
      send();
      receive();
    }
    return (taken - before) / ms;
  }
  void send() {
    for (; !credits.empty() && credits.front().due_ms <= now_ms; credits.pop_front()) {
      credit += credits.front().bytes;
    }
    const std::size_t n = std::min(offered, credit);
    credit -= n;
    sent_lately += n;
    if (n != 0) data.push_back({now_ms + there_ms, n});
    if (now_ms % kWindowUnusedMs != 0) return;
    const std::size_t unused = unused_credit(credit, window.first(), std::exchange(sent_lately, 0));
    credit -= unused;
    REQUIRE(window.shrink(unused));
  }
  void receive() {
    const Instant now{now_ms};
    const Duration round_trip = milliseconds(there_ms + back_ms);
    for (; !data.empty() && data.front().due_ms <= now_ms; data.pop_front()) {
      if (!window.admit(data.front().bytes)) FAIL("more than the window");
      window.on_given(data.front().bytes);
      kept += data.front().bytes;
    }
    const std::size_t n = std::min(kept, user_rate);
    kept -= n;
    taken += n;
    kept_most = std::max(kept_most, kept);
    if (kept > kClientOutputHighBytes) window.pause(now);
    if (kept < kClientOutputLowBytes) window.resume(now, round_trip);
    if (!window.refill_due()) return;
    const std::size_t widest = widest_window(window.taker(), window.first(), others);
    credits.push_back({now_ms + back_ms, window.refill(now, round_trip, widest)});
  }
};

}  // namespace

TEST_CASE("a window grows until it limits nothing, and no further than the rate needs") {
  Flow flow(GENERATE(Taker::kClient, Taker::kRedis, Taker::kReplica));
  flow.there_ms = flow.back_ms = GENERATE(40, 125, 300);
  flow.run(6000);
  CHECK(flow.run(20'000) >= flow.offered * 99 / 100);
  const auto under_way = flow.offered * static_cast<std::size_t>(2 * flow.there_ms);
  CHECK(flow.size() <= 4 * under_way + 2 * kStreamWindowBytes);
}

TEST_CASE("a window follows a round trip that jumps, and a line that is slow in one direction") {
  Flow flow(GENERATE(Taker::kClient, Taker::kRedis));
  flow.there_ms = flow.back_ms = 40;
  flow.run(3000);
  flow.there_ms = GENERATE(200, 10, 390);
  flow.back_ms = 400 - flow.there_ms;
  flow.run(2000);
  CHECK(flow.run(10'000) >= flow.offered * 99 / 100);
}

TEST_CASE("a replica's window follows its rate on a short line too") {
  Flow flow(Taker::kReplica, kTunnelWindowBytes);
  flow.there_ms = 1;
  flow.back_ms = 0;
  flow.offered = 10'000;
  flow.run(1000);
  CHECK(flow.size() <= 2 * kMiB);
  flow.offered = 200'000;
  flow.run(1000);
  CHECK(flow.size() >= 8 * kMiB);
  CHECK(flow.size() <= 10 * kMiB);
}

TEST_CASE("no other window grows on a short line, or for a peer whose windows are fixed") {
  Flow flow(Taker::kRedis);
  flow.there_ms = 1;
  flow.back_ms = 0;
  flow.offered = 1'000'000;
  flow.run(1000);
  CHECK(flow.window.grown() == 0);

  ReceiveWindow window(kStreamWindowBytes, Taker::kRedis);
  REQUIRE(window.admit(kStreamWindowBytes));
  window.on_given(kStreamWindowBytes);
  CHECK(window.refill(Instant{1}, milliseconds(250), 0) == kStreamWindowBytes);
}

TEST_CASE("a window shrinks to its first size when idle, and to what a trickle needs") {
  Flow flow(Taker::kReplica, kTunnelWindowBytes);
  flow.offered = GENERATE(20'000U, 7'777U);
  flow.run(4321);
  REQUIRE(flow.window.grown() > 4 * kMiB);
  flow.offered = GENERATE(0U, 10U);
  flow.run(std::size_t{2} * kWindowUnusedMs + 1);
  CHECK(flow.window.grown() <= (flow.offered == 0 ? 0 : kTunnelWindowBytes));
  flow.offered = 20'000;
  flow.run(1500);
  CHECK(flow.run(5000) >= flow.offered * 99 / 100);
}

TEST_CASE("I8: a user that takes nothing, or little, keeps its window small") {
  Flow flow(Taker::kClient);
  flow.user_rate = GENERATE(0U, 100U);
  flow.run(120'000);
  CHECK(flow.kept_most <= 4 * kMiB);
}

TEST_CASE("I8: the window of a user that slows down shrinks") {
  Flow flow(Taker::kClient);
  flow.run(5000);
  REQUIRE(flow.size() > 8 * kMiB);
  flow.user_rate = 500;
  flow.run(120'000);
  CHECK(flow.size() <= 3 * kMiB);
}

TEST_CASE("I8: windows have a bound each, and one together that leaves room for a tunnel") {
  std::size_t grown = 0;
  const auto widest = [&](Taker taker, std::size_t first) {
    Flow flow(taker, first);
    flow.offered = 1'000'000;
    flow.others = grown;
    flow.run(3000);
    grown += flow.window.grown();
    return flow.size();
  };
  CHECK(widest(Taker::kClient, kStreamWindowBytes) == kStreamWindowBytesMax);
  for (int i = 0; i < 30; ++i) widest(Taker::kRedis, kStreamWindowBytes);
  CHECK(grown <= kWindowsGrownBytesMax / 2);
  CHECK(widest(Taker::kReplica, kTunnelWindowBytes) == kTunnelWindowBytesMax);
  for (int i = 0; i < 30; ++i) widest(Taker::kReplica, kTunnelWindowBytes);
  CHECK(grown <= kWindowsGrownBytesMax);
}

TEST_CASE("a peer gives back only credit that it has, beyond the first window") {
  ReceiveWindow window(kStreamWindowBytes, Taker::kRedis);
  CHECK_FALSE(window.shrink(kStreamWindowBytes));
  REQUIRE(window.admit(kStreamWindowBytes));
  window.on_given(kStreamWindowBytes);
  REQUIRE(window.refill(Instant{1}, milliseconds(250), kMiB) == kMiB);
  CHECK_FALSE(window.shrink(1));
  CHECK_FALSE(window.shrink(kMiB));
  REQUIRE(window.admit(2 * kStreamWindowBytes));
  CHECK_FALSE(window.shrink(3 * kStreamWindowBytes));
  CHECK(window.shrink(2 * kStreamWindowBytes));
  CHECK_FALSE(window.admit(1));
}

TEST_CASE("a turn's share is small only while a line is both full and thin") {
  const auto share_at = [](std::size_t bytes_a_tick, bool full, std::int64_t round_trip_ms) {
    TurnShare share;
    for (int tick = 0; tick < 20; ++tick) {
      share.on_written(bytes_a_tick);
      share.on_tick(full, milliseconds(round_trip_ms));
    }
    return share.bytes();
  };
  CHECK(share_at(50'000, true, 80) == 8 * kKiB);
  CHECK(share_at(1'000'000, true, 80) == kStreamTurnBytes);
  CHECK(share_at(1'000'000, true, 1) == 8 * kKiB);
  CHECK(share_at(10'000'000, true, 0) == kStreamTurnBytes);
  CHECK(share_at(50'000, false, 80) == kStreamTurnBytes);
}

}  // namespace azimuth::stream_window_test
