// The backlog's size by the rate of writes: a function, a rate that is smoothed, and what keeps it
// from being changed all the time.
#include "health/redis/backlog_size.h"

#include <format>
#include <string>

#include "health/replication/stopped_members.h"
#include "tests/catch.h"

namespace azimuth::backlog_size_test {

namespace {

constexpr double kMegabyte = 1e6;

constexpr std::uint64_t marked(std::uint64_t mib) { return mib * kMiB - kBacklogMarkBytes; }

struct Story {
  BacklogRules rules{seconds(60), 16 * kMiB, 256 * kMiB};
  BacklogSizer sizer;
  Instant now{1000};
  std::uint64_t size = 1 * kMiB;  // of Redis
  int changes = 0;
  bool resizable = true;
  std::uint64_t maxmemory = 0;

  Story() { sizer.set_rules(rules); }
  // Redis is asked twice a second, and does what is wanted.
  void pass(std::int64_t s, double bytes_per_s) {
    for (std::int64_t i = 0; i < 2 * s; ++i) {
      now = now + milliseconds(500);
      sizer.on_size(size, resizable);
      sizer.on_rate(now, bytes_per_s, maxmemory);
      if (sizer.wanted() == size) continue;
      size = sizer.wanted();
      ++changes;
    }
  }
};

// A Redis with a maxmemory and azimuth's default rules, whose backlog is always full.
struct Limited : Story {
  std::string policy = "noeviction";
  std::uint64_t data = 0;
  bool overflowed = false;  // the data and the backlog have exceeded maxmemory

  Limited() {
    maxmemory = 1000 * kMiB;
    sizer.set_rules({});
  }
  // Changes the data evenly to `mib`, within `s` seconds.
  void hold(std::uint64_t mib, std::int64_t s) {
    for (auto left = static_cast<std::uint64_t>(s); left != 0; --left) {
      data = (data * (left - 1) + mib * kMiB) / left;
      overflowed = overflowed || data + size > maxmemory;
      const InfoFields info(
          std::format("total_system_memory:64000000000\r\nused_memory:{}\r\nmaxmemory:{}\r\n"
                      "mem_replication_backlog:{}\r\nmaxmemory_policy:{}\r\n",
                      data + size, maxmemory, size, policy));
      sizer.on_memory(memory_room(info, 0));
      pass(1, 10 * kMegabyte);
    }
  }
};

}  // namespace

TEST_CASE("the backlog holds what is written in an outage, within its bounds") {
  const BacklogRules rules{seconds(60), 16 * kMiB, 256 * kMiB};
  CHECK(backlog_bytes_for(rules, 0, 0) == 16 * kMiB);
  CHECK(backlog_bytes_for(rules, 1000, 0) == 16 * kMiB);
  // 75 MB, with headroom.
  CHECK(backlog_bytes_for(rules, kMegabyte, 0) == 128 * kMiB);
  CHECK(backlog_bytes_for(rules, 100 * kMegabyte, 0) == 256 * kMiB);
  CHECK(backlog_bytes_for(rules, 1e18, 0) == 256 * kMiB);
  CHECK(backlog_bytes_for({seconds(0), 16 * kMiB, 256 * kMiB}, kMegabyte, 0) == 16 * kMiB);
  // The more is written, the more it holds; it covers the outage wherever the bounds let it.
  std::uint64_t last = 0;
  for (double rate = 1000; rate < 1e9; rate *= 1.3) {
    const std::uint64_t bytes = backlog_bytes_for(rules, rate, 0);
    CHECK(bytes >= last);
    CHECK((bytes == rules.most || static_cast<double>(bytes) >= rate * 60));
    last = bytes;
  }
}

TEST_CASE("a Redis with a maxmemory gives a tenth of it at most") {
  const BacklogRules rules{seconds(60), 16 * kMiB, 256 * kMiB};
  CHECK(backlog_bytes_for(rules, 1e9, 1000 * kMiB) == 64 * kMiB);
  CHECK(backlog_bytes_for(rules, 1e9, 10 * kMiB) == 1 * kMiB);
  CHECK(backlog_bytes_for(rules, 0, 10 * kMiB) == 1 * kMiB);
  CHECK(backlog_bytes_for(rules, 1e9, std::uint64_t{1} << 40) == 256 * kMiB);
  for (std::uint64_t maxmemory = kMiB; maxmemory < std::uint64_t{1} << 40; maxmemory *= 3) {
    for (const double rate : {0.0, 1e6, 1e9}) {
      CHECK(backlog_bytes_for(rules, rate, maxmemory) <= maxmemory / 10);
    }
  }
}

TEST_CASE("a maxmemory that is set or lowered takes back what is above its tenth, at once") {
  Story story;
  story.pass(10, 3 * kMegabyte);
  CHECK(story.size == marked(256));
  story.maxmemory = 1000 * kMiB;
  story.pass(1, 3 * kMegabyte);
  CHECK(story.size == marked(64));
  story.maxmemory = 400 * kMiB;
  story.pass(1, 100'000);
  CHECK(story.size == marked(32));
  // What is far too much shrinks, and not to more than a tenth.
  Story plenty;
  plenty.maxmemory = 200 * kMiB;
  plenty.pass(4000, 0);
  CHECK(plenty.size == 16 * kMiB);
  Story old;
  old.resizable = false;
  old.maxmemory = 50 * kMiB;
  old.pass(1, 0);
  CHECK(old.size == 4 * kMiB);
}

TEST_CASE("the rate follows a rise in seconds and forgets it in minutes") {
  WriteRate rate;
  Instant now{1000};
  std::uint64_t offset = 5000;
  const auto pass = [&](int s, std::uint64_t bytes_per_s) {
    for (int i = 0; i < 2 * s; ++i) {
      now = now + milliseconds(500);
      offset += bytes_per_s / 2;
      rate.on_offset(now, "a", offset);
    }
  };
  pass(60, 0);
  CHECK(rate.bytes_per_s() == 0);
  pass(15, 1'000'000);
  CHECK(rate.bytes_per_s() > 900'000);
  CHECK(rate.bytes_per_s() < 1'010'000);
  pass(30, 0);
  CHECK(rate.bytes_per_s() > 850'000);
  pass(1800, 0);
  CHECK(rate.bytes_per_s() < 10'000);
}

TEST_CASE("what is no write does not count as one") {
  WriteRate rate;
  rate.on_offset(Instant{1000}, "a", 0);
  rate.on_offset(Instant{2000}, "a", 1000);
  const double quiet = rate.bytes_per_s();
  CHECK(quiet > 0);
  // Another history; an offset that goes back; a time in which nobody looked; a resync.
  rate.on_offset(Instant{3000}, "b", 900'000'000);
  rate.on_offset(Instant{4000}, "b", 100);
  rate.on_offset(Instant{60'000}, "b", 800'000'000);
  rate.on_gap();
  rate.on_offset(Instant{61'000}, "b", 900'000'000);
  CHECK(rate.bytes_per_s() == quiet);
  rate.on_offset(Instant{62'000}, "b", 900'001'000);
  CHECK(rate.bytes_per_s() > quiet);
}

TEST_CASE("a backlog grows at once, in few steps, and stays while the rate wavers") {
  Story story;
  story.pass(1, 0);
  CHECK(story.size == 16 * kMiB);
  CHECK(story.changes == 1);
  story.pass(1, 500'000);
  CHECK(story.size == marked(64));
  for (int i = 0; i < 200; ++i) story.pass(10, i % 2 == 0 ? 500'000 : 300'000);
  CHECK(story.size == marked(64));
  CHECK(story.changes == 2);
}

TEST_CASE("a backlog shrinks after a long time of far less, by half of what it could") {
  Story story;
  story.pass(10, 3 * kMegabyte);
  CHECK(story.size == marked(256));
  story.pass(590, 100'000);
  CHECK(story.size == marked(256));
  story.pass(5, kMegabyte);  // begins the time anew
  story.pass(590, 100'000);
  CHECK(story.size == marked(256));
  story.pass(20, 100'000);
  CHECK(story.size == marked(32));
  story.pass(3600, 100'000);
  CHECK(story.size == marked(32));
}

TEST_CASE("a backlog that shrinks towards an uneven size of the operator's is marked") {
  Story story;
  story.size = 50 * kMiB;
  story.pass(10, 3 * kMegabyte);
  CHECK(story.size == marked(256));
  story.pass(3600, 0);
  CHECK(story.size == marked(64));
}

TEST_CASE("what somebody else has set is the least") {
  Story story;
  story.size = 512 * kMiB;
  story.pass(3600, 0);
  CHECK(story.size == 512 * kMiB);
  CHECK(story.changes == 0);
  // At run time, too; and a smaller one takes that back.
  Story other;
  other.pass(10, 0);
  other.size = 1024 * kMiB;
  other.pass(3600, 0);
  CHECK(other.size == 1024 * kMiB);
  other.size = 2 * kMiB;
  other.pass(1, 0);
  CHECK(other.size == 16 * kMiB);
}

TEST_CASE("what an azimuth before this one has set is no floor, of the same process of Redis") {
  Story story;
  story.size = 256 * kMiB;
  story.pass(3600, 0);
  CHECK(story.size == marked(32));
  // Of a new one it is the operator's.
  Story restarted;
  restarted.pass(1, 0);
  restarted.sizer.forget();
  restarted.size = 256 * kMiB;
  restarted.pass(3600, 0);
  CHECK(restarted.size == 256 * kMiB);
  // And so is what azimuth would not set.
  Story own;
  own.size = 100 * kMiB;
  own.pass(3600, 0);
  CHECK(own.size == 100 * kMiB);
}

TEST_CASE("a written size stays, even if it is a power of two or one byte less") {
  const auto size_after = [](std::uint64_t present, std::uint64_t found) {
    Story story;
    story.size = present;
    story.sizer.set_rules({});
    story.sizer.set_found(found);
    story.pass(700, 0);
    return story.size;
  };
  CHECK(size_after(2048 * kMiB - 1, kMiB) == 2048 * kMiB - 1);
  CHECK(size_after(128 * kMiB - 1, kMiB) == 128 * kMiB - 1);
  CHECK(size_after(128 * kMiB, 128 * kMiB) == 128 * kMiB);
  CHECK(size_after(128 * kMiB, kMiB) == marked(32));  // an earlier azimuth has left this size
}

TEST_CASE("a Redis that empties its backlog when it is resized is left alone") {
  Story story;
  story.resizable = false;
  story.pass(100, 100 * kMegabyte);
  CHECK(story.size == 16 * kMiB);
  CHECK(story.changes == 1);
}

TEST_CASE("another process has its own configuration") {
  Story story;
  story.pass(10, 3 * kMegabyte);
  story.sizer.forget();
  CHECK(story.sizer.wanted() == 0);
  story.size = 1 * kMiB;
  story.pass(1, 3 * kMegabyte);
  CHECK(story.size == marked(256));
}

TEST_CASE("the backlog of large data grows further, and most while a member restarts") {
  Story story;
  story.sizer.set_rules({});
  story.sizer.on_memory({25'000 * kMiB, 10'000 * kMiB, 10'000 * kMiB});
  story.pass(10, 50 * kMegabyte);
  CHECK(story.size == marked(2048));
  story.sizer.await_member(true);
  story.pass(1800, 0);
  CHECK(story.size == marked(8192));
  CHECK(story.changes == 2);
  SECTION("it gives way to the data") {
    story.sizer.on_memory({43'000 * kMiB, 1000 * kMiB, 1000 * kMiB});
    story.pass(10, 0);
    CHECK(story.size == marked(1024));
  }
  SECTION("it has its former size as soon as the member is back") {
    story.sizer.await_member(false);
    story.pass(3, 0);
    CHECK(story.size == marked(2048));
  }
  SECTION("it shrinks again, even if Redis has restarted with that size in its file") {
    story.sizer.forget();
    story.sizer.await_member(false);
    story.pass(700, 0);
    CHECK(story.size == marked(32));
  }
}

TEST_CASE("a member's restart respects the operator's sizes and a small machine") {
  const auto size_with = [](std::uint64_t most, std::uint64_t spare, std::uint64_t found) {
    Story story;
    story.size = found;
    story.sizer.set_rules({.most = most});
    story.sizer.on_memory({25'000 * kMiB, spare, spare});
    story.sizer.await_member(true);
    story.pass(700, 0);
    return story.size;
  };
  CHECK(size_with(256 * kMiB, 10'000 * kMiB, kMiB) == marked(256));
  CHECK(size_with(0, 40 * kMiB, kMiB) == marked(32));
  CHECK(size_with(0, 40 * kMiB, 1024 * kMiB) == 1024 * kMiB);
}

TEST_CASE("the backlog gives its memory to the data in time, and takes it again later") {
  Limited redis;
  redis.policy = GENERATE("noeviction", "volatile-lru");
  redis.resizable = GENERATE(true, false);
  redis.sizer.stretch(GENERATE(true, false));
  redis.sizer.serve_merges(redis.policy == "noeviction");
  const std::uint64_t usual = redis.resizable ? marked(64) : 16 * kMiB;
  redis.hold(0, 1);
  redis.hold(500, 600);
  CHECK(redis.size == usual);
  redis.hold(998, GENERATE(2, 5, 600));
  CHECK_FALSE(redis.overflowed);
  CHECK(redis.size == kMiB);
  redis.hold(500, 1);
  redis.hold(500, 60);
  CHECK(redis.size == usual);
}

TEST_CASE("a short spike of data in a nearly empty Redis leaves the backlog alone") {
  Limited redis;
  redis.hold(60, 1);
  redis.hold(60, 600);
  const std::uint64_t before = redis.size;
  redis.hold(280, 1);
  CHECK(redis.size == before);
}

TEST_CASE("a queue that fills and drains does not resize the backlog each time") {
  Limited redis;
  redis.hold(0, 1);
  redis.hold(990, 5);
  const int changes = redis.changes;
  for (int i = 0; i < 100; ++i) redis.hold(i % 2 == 0 ? 100 : 990, 5);
  CHECK(redis.changes == changes);
  CHECK_FALSE(redis.overflowed);
}

TEST_CASE("a full Redis keeps the backlog that somebody has written, and a cache its tenth") {
  Limited redis;
  std::uint64_t kept = marked(64);
  SECTION("a cache") { redis.policy = "allkeys-lfu"; }
  SECTION("a Redis that evicts, if merges are asked for") {
    redis.policy = "volatile-lru";
    redis.sizer.serve_merges(true);
  }
  SECTION("repl-backlog-size") {
    redis.size = kept = kMiB * GENERATE(4U, 10U, 16U, 128U);
    redis.sizer.set_found(kept);
  }
  SECTION("repl-backlog-size, under an earlier azimuth's size") {
    redis.size = 64 * kMiB;
    redis.sizer.set_found(kept = 8 * kMiB);
  }
  SECTION("backlog_bytes_min") { redis.sizer.set_rules({.least = kept = 20 * kMiB}); }
  redis.hold(0, 5);
  redis.hold(1000, 100);
  CHECK(redis.size == kept);
}

TEST_CASE("a stopped member is expected until it is back, and for an hour at most") {
  StoppedMembers stopped;
  const Instant start{1000};
  const auto is_b = [](const std::string& id) { return id == "b"; };
  stopped.on_stopped(start, "b");
  CHECK_FALSE(stopped.any(start, is_b));
  stopped.on_stopped(start, "c");
  CHECK(stopped.any(start + seconds(3599), is_b));
  CHECK_FALSE(stopped.any(start + seconds(3600), is_b));
}

}  // namespace azimuth::backlog_size_test
