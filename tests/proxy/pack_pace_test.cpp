// The level of compression by what it costs, and how long replication waits for more of its kind.
#include "proxy/peer/pack_pace.h"

#include <algorithm>
#include <cmath>
#include <random>

#include "conf/limits.h"
#include "tests/catch.h"

namespace azimuth::pack_pace_test {

namespace {

constexpr std::uint64_t kTickMs = 100;

// A worker whose compressor takes a share of the time, which doubles every second level.
struct Machine {
  PackLevel level;
  std::uint64_t now_ms = 1000;
  int changes = 0;
  double share_at_3 = 0;
  double others = 0;             // of the time, other links' compressors
  std::uint64_t ratio = 3;       // by which the stream shrinks
  std::uint64_t near_ratio = 0;  // the same without long-distance matching; 0: no different
  std::uint64_t tick_bytes = kMiB;
  bool stuck = false;

  void run(std::uint64_t ms) {
    for (const std::uint64_t end = now_ms + ms; now_ms < end;) {
      now_ms += kTickMs;
      const double share = share_at_3 * std::pow(2.0, (level.level() - 3) / 2.0);
      const double tick_ns = static_cast<double>(kTickMs) * 1e6;
      PackLoad load;
      load.own_ns = static_cast<std::uint64_t>(share * tick_ns);
      load.worker_ns = static_cast<std::uint64_t>((share + others) * tick_ns);
      load.plain_bytes = tick_bytes;
      load.packed_bytes =
          tick_bytes / (near_ratio == 0 || level.long_distance() ? ratio : near_ratio);
      load.stuck = stuck;
      changes += level.on_tick(now_ms, load) ? 1 : 0;
    }
  }
};

// A light link, whose compressor takes 7 ms for a megabyte.
struct LightLink {
  PackBudget budget;
  PackChoice choice{budget};
  std::uint64_t now_ns = 1'000'000'000;
  std::uint64_t ns_per_byte = 7;
  std::size_t ratio = 3;
  bool blocks = false;  // the socket is full between turns

  // How many of 1,000 turns are packed, if one is offered each millisecond.
  int packed_of_1000(std::size_t turn_bytes) {
    int packed = 0;
    for (int turn = 0; turn < 1000; ++turn) {
      const std::uint64_t next_ns = now_ns + 1'000'000;
      if (choice.packs(now_ns, turn_bytes)) {
        choice.on_packed(now_ns, turn_bytes * ns_per_byte, turn_bytes, turn_bytes / ratio);
        now_ns += turn_bytes * ns_per_byte;
        ++packed;
      }
      if (blocks) choice.on_blocked(now_ns);
      now_ns = std::max(now_ns, next_ns);
      if (blocks) choice.on_unblocked(now_ns);
    }
    return packed;
  }
};

}  // namespace

TEST_CASE("a light link packs while its worker has the time") {
  LightLink link;
  CHECK(link.packed_of_1000(30'000) == 1000);
  SECTION("a burst is sent as it is, and packing resumes behind it") {
    CHECK(link.packed_of_1000(200'000) < 40);
    CHECK(link.packed_of_1000(8000) > 900);
  }
  SECTION("a worker that gets little of a processor packs less") {
    link.ns_per_byte = 70;
    CHECK(link.packed_of_1000(30'000) < 400);
  }
  SECTION("a stream that hardly shrinks gets less time") {
    CHECK(link.packed_of_1000(50'000) == 1000);
    link.ratio = 1;
    CHECK(link.packed_of_1000(50'000) < 40);
    CHECK(link.packed_of_1000(8000) > 900);
  }
  SECTION("a full line is packed beyond the budget, small turns too") {
    link.blocks = true;
    CHECK(link.packed_of_1000(100'000) == 1000);
    CHECK(link.packed_of_1000(150) == 1000);
  }
  SECTION("a stream that turns repetitive is packed again") {
    link.packed_of_1000(200'000);
    link.ratio = 50;
    CHECK(link.packed_of_1000(200'000) >= 900);
  }
  SECTION("small turns are packed only if they shrink much") {
    link.ratio = 1;
    CHECK(link.packed_of_1000(150) <= 11);
    link.ratio = 20;
    CHECK(link.packed_of_1000(150) >= 900);
  }
}

TEST_CASE("the level of a light link rises only while the network is the limit") {
  Machine machine{.level = PackLevel(2, 6, true)};
  machine.share_at_3 = 0.01;
  machine.run(60'000);
  CHECK(machine.level.level() == 2);
  CHECK(machine.changes == 0);
  machine.stuck = true;
  machine.run(15'000);
  CHECK(machine.level.level() == 6);
  CHECK(machine.level.long_distance());
  machine.stuck = false;
  machine.run(15'000);
  CHECK(machine.level.level() == 2);
  CHECK_FALSE(machine.level.long_distance());
}

TEST_CASE("the level rises where there is time, and keeps to its bounds") {
  Machine idle{.level = PackLevel(1, 6)};
  CHECK(idle.level.level() == 3);
  idle.run(20'000);
  CHECK(idle.level.level() == 3);  // nothing to measure
  idle.share_at_3 = 0.01;
  idle.run(2000);
  CHECK(idle.level.level() == 6);
  idle.run(60'000);
  CHECK(idle.level.level() == 6);
  CHECK(idle.changes == 1);
  CHECK(PackLevel(5, 9).level() == 5);
  CHECK(PackLevel(1, 2).level() == 2);
  CHECK(PackLevel(6, 6).level() == 6);
}

TEST_CASE("the level falls where compressing takes too much, and does not flutter") {
  Machine busy{.level = PackLevel(1, 6)};
  busy.share_at_3 = 0.6;
  busy.run(2000);
  CHECK(busy.level.level() == 1);
  busy.run(60'000);
  CHECK(busy.level.level() == 1);  // 0.3: not too much, and too much to rise
  busy.share_at_3 = 0.01;
  busy.run(600'000);
  CHECK(busy.level.level() == 6);
  busy.changes = 0;
  // Between what it may take and what it aims at, it stays.
  busy.share_at_3 = 0.06;  // 0.17 at level 6
  busy.run(600'000);
  CHECK(busy.changes == 0);
}

TEST_CASE("a level that was too much is tried again later and later") {
  Machine machine{.level = PackLevel(1, 6)};
  machine.share_at_3 = 0.01;
  machine.run(2000);
  for (int i = 0; i < 50; ++i) {  // a burst each minute
    machine.share_at_3 = 0.2;
    machine.run(3000);
    machine.share_at_3 = 0.01;
    machine.run(57'000);
  }
  CHECK(machine.changes < 40);
}

TEST_CASE("what other links of the worker take counts") {
  Machine machine{.level = PackLevel(1, 6)};
  machine.share_at_3 = 0.02;
  machine.others = 0.6;
  machine.run(5000);
  CHECK(machine.level.level() == 1);
  machine.others = 0.09;
  machine.run(600'000);
  CHECK(machine.level.level() <= 2);
}

TEST_CASE("a network that is slower still is worth more of the CPU") {
  Machine machine{.level = PackLevel(1, 6)};
  machine.share_at_3 = 0.12;
  machine.run(30'000);
  CHECK(machine.level.level() == 3);
  machine.stuck = true;
  machine.run(30'000);
  CHECK(machine.level.level() > 3);
}

TEST_CASE("a repetitive stream gets the lowest level once its time matters") {
  Machine machine{.level = PackLevel(1, 6)};
  machine.ratio = 30;
  machine.share_at_3 = 0.001;
  machine.run(30'000);
  CHECK(machine.level.level() == 6);
  machine.share_at_3 = 0.05;
  machine.run(2000);
  CHECK(machine.level.level() == 1);
  CHECK_FALSE(machine.level.long_distance());
  machine.changes = 0;
  machine.run(600'000);
  CHECK(machine.changes == 0);
  SECTION("until the network is the limit") { machine.stuck = true; }
  SECTION("until the data changes") { machine.ratio = 3; }
  machine.run(2000);
  CHECK(machine.level.long_distance());
  machine.run(11'000);
  CHECK(machine.level.level() > 3);
}

TEST_CASE("a stream that repeats itself only far apart keeps long-distance matching") {
  Machine machine{.level = PackLevel(1, 6)};
  machine.ratio = 200;
  machine.near_ratio = GENERATE(3U, 20U);
  machine.share_at_3 = 0.05;
  int seconds_without = 0;
  for (int second = 0; second < 3600; ++second) {
    machine.run(1000);
    seconds_without += machine.level.long_distance() ? 0 : 1;
  }
  CHECK(seconds_without >= 1);
  CHECK(seconds_without <= 6);
}

TEST_CASE("a stream that goes quiet gets long-distance matching back, also at a fixed level") {
  Machine machine{.level = PackLevel(2, 2)};
  machine.ratio = 30;
  machine.share_at_3 = 0.05;
  machine.run(2000);
  REQUIRE_FALSE(machine.level.long_distance());
  machine.tick_bytes = 1000;
  machine.share_at_3 = 0.001;
  machine.run(60'000);
  CHECK(machine.level.long_distance());
}

TEST_CASE("no sequence of loads takes the level out of its bounds") {
  std::mt19937 random(GENERATE(1U, 2U, 3U));
  const auto often = [&] { return random() % 2 == 0; };
  Machine machine{.level = PackLevel(2, 6)};
  for (int phase = 0; phase < 2000; ++phase) {
    machine.ratio = often() ? 30 : 3;
    machine.tick_bytes = often() ? kMiB : 1000;
    machine.share_at_3 = often() ? 0.05 : 0.001;
    machine.others = often() ? 0.7 : 0;
    machine.stuck = often() && often();
    machine.run(often() ? 1000 : 20'000);
    REQUIRE(machine.level.level() == std::clamp(machine.level.level(), 2, 6));
  }
}

TEST_CASE("replication waits where enough is coming, and no longer than it may") {
  PackDelay delay(5);
  std::uint64_t now = 10'000;
  const auto feed = [&](std::size_t bytes_per_ms, int ms) {
    for (int i = 0; i < ms; ++i) delay.note(++now, bytes_per_ms);
  };
  SECTION("a single write goes at once") {
    delay.note(now, 500);
    CHECK_FALSE(delay.wait(now, 500));
  }
  SECTION("a trickle does not wait for the next drop") {
    feed(300, 500);
    CHECK_FALSE(delay.wait(now, 300));
  }
  SECTION("a stream waits for the delay at most") {
    feed(1000, 500);
    CHECK(delay.wait(now, 1000));
    CHECK(delay.wait(now + 4, 5000));
    CHECK_FALSE(delay.wait(now + 5, 6000));
    CHECK(delay.wait(now + 6, 1000));  // the next
    CHECK(delay.wait(now + 10, 2000));
    CHECK_FALSE(delay.wait(now + 11, 3000));
  }
  SECTION("and for a batch at most") {
    feed(8000, 500);
    CHECK(delay.wait(now, 8000));
    CHECK_FALSE(delay.wait(now + 1, kPackBatchBytes));
    CHECK_FALSE(delay.wait(now + 1, kPackBatchBytes + 1));
  }
  SECTION("what has gone with something else does not shorten the next") {
    feed(1000, 500);
    CHECK(delay.wait(now, 1000));
    delay.sent();
    CHECK(delay.wait(now + 3, 1000));
    CHECK(delay.wait(now + 7, 2000));
    CHECK_FALSE(delay.wait(now + 8, 3000));
  }
  SECTION("a reply ends the wait, also if it is noticed late") {
    feed(1000, 500);
    CHECK(delay.wait(now, 1000));
    CHECK_FALSE(delay.wait(now + 4, 1000, now));
    CHECK(delay.wait(now + 5, 1000, now));
  }
  SECTION("a stream that has ended is forgotten") {
    feed(1000, 500);
    now += 5000;
    delay.note(now, 100);
    CHECK_FALSE(delay.wait(now, 100));
  }
  SECTION("without a delay nothing waits") {
    PackDelay none(0);
    for (int i = 0; i < 500; ++i) none.note(++now, 1000);
    CHECK_FALSE(none.wait(now, 1000));
    CHECK_FALSE(none.delays());
  }
}

}  // namespace azimuth::pack_pace_test
