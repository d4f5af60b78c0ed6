#include "health/replication/tunnel_priority.h"

#include "tests/catch.h"

namespace azimuth::tunnel_priority_test {
namespace {

constexpr std::uint64_t kBehind = kTunnelBehindBytes + 1;

struct Tunnel {
  // Stays in one state for `ms`, and returns for how many of them it has held writes.
  int run(int ms, std::uint64_t unread_bytes, bool full) {
    int held = 0;
    priority.on_change(now, unread_bytes, full);
    for (int i = 0; i < ms; ++i, now.ms += 1) {
      if (!full) priority.on_change(now, unread_bytes, full);  // only a line with room is read for
      held += static_cast<int>(priority.is_behind() && now < priority.holds_writes_until());
    }
    return held;
  }
  bool blames_worker() const { return now < priority.blames_worker_until(); }

  TunnelPriority priority;
  Instant now{1'000'000};
};

}  // namespace

TEST_CASE("I14: a tunnel holds no write until it has caught up once") {
  Tunnel tunnel;
  CHECK(tunnel.run(2000, 100 * kMiB, false) == 0);
  CHECK_FALSE(tunnel.blames_worker());
  CHECK(tunnel.run(10, kTunnelBehindBytes, false) == 0);
  CHECK(tunnel.run(100, kBehind, false) == 100);
}

TEST_CASE("a tunnel that cannot catch up holds writes once, for a bounded time") {
  Tunnel tunnel;
  tunnel.run(1, 0, false);
  CHECK(tunnel.run(10'000, kBehind, false) == kTunnelPriorityMax.ms);
  CHECK(tunnel.blames_worker());
  tunnel.run(1, 0, false);
  CHECK(tunnel.run(100, kBehind, false) == 100);
}

TEST_CASE("a short stall of a fast replica is bridged, and a long one ends the wait") {
  Tunnel tunnel;
  tunnel.run(1, 0, false);
  tunnel.run(100, kBehind, false);
  CHECK(tunnel.run(20, kBehind, true) == 20);
  tunnel.run(100, kBehind, false);
  CHECK(tunnel.run(3000, kBehind, true) == kTunnelPatienceMax.ms);
  CHECK_FALSE(tunnel.blames_worker());
  CHECK(tunnel.run(100, kBehind, false) == 100);
}

TEST_CASE("I17: a slow replica holds writes hardly longer than its reads take, then not at all") {
  Tunnel tunnel;
  tunnel.run(1, 0, false);
  const auto trickle = [&](int rounds) {
    int held = 0;
    for (int i = 0; i < rounds; ++i)
      held += tunnel.run(1, kBehind, false) + tunnel.run(24, kBehind, true);
    return held;
  };
  CHECK(trickle(100) <= 200);
  CHECK_FALSE(tunnel.blames_worker());
  trickle(400);
  CHECK(trickle(100) == 0);
}

}  // namespace azimuth::tunnel_priority_test
