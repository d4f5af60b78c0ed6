#include "health/replication/tunnel_priority.h"

#include <algorithm>

#include "tests/catch.h"

namespace azimuth::tunnel_priority_test {
namespace {

// A primary with one tunnel, in steps of a millisecond. Rates are in bytes for each step.
struct Primary {
  Primary() { step(0, 0, false); }

  // Returns for how many of the `ms` the writers were held. A `read` of 0 is a full line.
  int run(int ms, std::uint64_t write, std::uint64_t read) {
    int held = 0;
    for (int i = 0; i < ms; ++i) held += static_cast<int>(step(write, read, read == 0));
    return held;
  }
  bool step(std::uint64_t write, std::uint64_t read, bool is_full) {
    const bool held = counts(priority.tolerated_offset(), priority.holds_writes_until());
    written += never_held + (held ? 0 : write);
    offset = std::min(written, offset + read);
    if (!is_full || !was_full) priority.on_change(now, offset, backlog(), is_full);
    was_full = is_full;
    now.ms += 1;
    return held;
  }
  bool counts(std::uint64_t from, Instant until) const {
    return now < until && written > from + kTunnelBehindBytes;
  }
  bool blames_worker() const {
    return counts(priority.excused_offset(), priority.blames_worker_until());
  }
  std::uint64_t backlog() const { return written - offset; }

  TunnelPriority priority;
  Instant now{1'000'000};
  std::uint64_t written = 1000, offset = 1000;
  std::uint64_t never_held = 0;  // the rate of the writers that are not bulk writers
  bool was_full = false;
};

constexpr std::uint64_t kRead = 100'000;

}  // namespace

TEST_CASE("writers that outrun a tunnel get its rate, and leave a small backlog") {
  Primary primary;
  CHECK(primary.run(1000, kRead, kRead) == 0);
  primary.run(10'000, 4 * kRead, kRead);
  CHECK(primary.offset == 1000 + 11'000 * kRead);
  CHECK(primary.backlog() <= kTunnelBehindBytes + 4 * kRead);
}

TEST_CASE("I14: a tunnel holds no write until it has caught up once") {
  Primary primary;
  primary.priority = {};
  primary.written += 100 * kMiB;
  CHECK(primary.run(900, kRead / 10, kRead) == 0);
  CHECK_FALSE(primary.blames_worker());
  CHECK(primary.run(1000, kRead / 10, kRead) == 0);
  CHECK(primary.run(100, 4 * kRead, kRead) > 0);
}

TEST_CASE("a huge value holds writes once, for a bounded time") {
  Primary primary;
  primary.written += 500 * kMiB;
  CHECK(primary.run(3000, 1000, kRead) <= kTunnelPriorityMax.ms);
  CHECK(primary.blames_worker());
}

TEST_CASE("a flood goes on behind a huge value, and pays its backlog off") {
  Primary primary;
  primary.run(1000, 4 * kRead, kRead);
  primary.written += 100 * kMiB;
  primary.run(600, 4 * kRead, kRead);
  const std::uint64_t before = primary.written;
  primary.run(1000, 4 * kRead, kRead);
  CHECK(primary.written - before >= 740 * kRead);
  CHECK(primary.blames_worker());
  CHECK(primary.priority.is_behind());
  primary.run(1500, 4 * kRead, kRead);
  CHECK(primary.backlog() <= kTunnelBehindBytes + 4 * kRead);
}

TEST_CASE("all workers get time to release their writers between two waits") {
  Primary primary;
  primary.never_held = 10 * kRead;
  primary.run(static_cast<int>(kTunnelPriorityMax.ms) + 1, 1000, kRead);
  CHECK(primary.run(8, 1000, kRead) == 0);
}

TEST_CASE("bulk writers seldom wait while others outrun the tunnel, and are paced afterwards") {
  Primary primary;
  primary.never_held = kRead + kRead / 10;
  CHECK(primary.run(20'000, kRead / 10, kRead) <= 5 * kTunnelPriorityMax.ms);
  primary.never_held = 0;
  primary.run(40'000, kRead + kRead / 10, kRead);
  CHECK(primary.backlog() <= kTunnelBehindBytes + 2 * kRead);
}

TEST_CASE("a short stall is bridged") {
  Primary primary;
  primary.run(1000, 4 * kRead, kRead);
  primary.run(20, 4 * kRead, 0);
  CHECK(primary.backlog() <= kTunnelBehindBytes + 4 * kRead);
}

TEST_CASE("I17: after a long stall, nobody waits for the catch-up") {
  Primary primary;
  primary.run(100, kRead / 5, kRead);
  CHECK(primary.run(3000, kRead / 5, 0) <= kTunnelPatienceMax.ms);
  CHECK(primary.run(300, kRead / 5, kRead) == 0);
  CHECK(primary.backlog() > 30 * kMiB);
  CHECK_FALSE(primary.blames_worker());
}

TEST_CASE("a flood pays off the backlog of a stall, at three quarters of the tunnel's rate") {
  Primary primary;
  primary.run(150, 4 * kRead, 0);
  const std::uint64_t backlog = primary.backlog(), before = primary.written;
  REQUIRE(backlog > 30 * kMiB);
  primary.run(1000, 4 * kRead, kRead);
  CHECK(primary.written - before >= 750 * kRead);
  primary.run(1000, 4 * kRead, kRead);
  CHECK(primary.backlog() <= kTunnelBehindBytes + 4 * kRead);
}

TEST_CASE("I17: a slow replica holds no write, and the worker is not blamed for it") {
  Primary primary;
  int held = 0;
  for (int round = 0; round < 400; ++round) {
    held += primary.run(1, kRead, kRead);
    CHECK((round < 5 || !primary.blames_worker()));
    held += primary.run(24, kRead, 0);
  }
  CHECK(held <= 2 * kTunnelPatienceMax.ms);
}

}  // namespace azimuth::tunnel_priority_test
