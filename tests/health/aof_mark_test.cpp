#include "health/redis/aof_mark.h"

#include "health/redis/local_redis.h"
#include "tests/catch.h"

namespace azimuth::aof_mark_test {

namespace {

// A replica that applies 100 bytes a second.
struct Appending {
  Appending() {
    redis.alive = redis.link_up = true;
    redis.empty = false;
    redis.run_id = "first";
    redis.replid = "r1";
    redis.done = OrderKind::kFollow;
  }

  std::optional<AofMark> after(int count, AofState state = AofState::kCurrent) {
    for (int i = 0; i < count; ++i) {
      redis.asked.at = redis.asked.at + seconds(1);
      redis.offset += step;
      tracker.observe(redis.asked.at, redis, state);
    }
    return tracker.mark();
  }

  std::uint64_t step = 100;
  LocalRedis redis;
  AofTracker tracker;
};

}  // namespace

TEST_CASE_METHOD(Appending, "the AOF mark trails Redis by the time a flush takes") {
  CHECK(after(2) == AofMark{});
  CHECK(after(1) == AofMark{"r1", 100});
  CHECK(after(2) == AofMark{"r1", 300});
}

TEST_CASE_METHOD(Appending, "the AOF mark reaches the last write one flush after it") {
  after(4);
  step = 0;
  CHECK(after(2) == AofMark{"r1", 400});
}

TEST_CASE_METHOD(Appending, "the AOF mark stands still while the file may be incomplete") {
  after(3);
  CHECK(after(5, AofState::kUncertain) == AofMark{"r1", 100, StreamOffset{}});
  CHECK(after(2) == AofMark{"r1", 100});
  CHECK(after(1) == AofMark{"r1", 900});
}

TEST_CASE_METHOD(Appending, "a restart of Redis keeps the AOF mark and confirms nothing more") {
  after(4);
  redis.run_id = "second";
  redis.replid = "its own";
  redis.done = OrderKind::kFence;
  if (GENERATE(false, true)) {
    redis.loading = true;
    after(3, AofState::kOff);
    redis.loading = false;
  }
  CHECK(after(10) == AofMark{"r1", 100});
}

TEST_CASE_METHOD(Appending, "a Redis without an AOF, or outside the group, has no mark") {
  after(3);
  CHECK_FALSE(after(1, AofState::kOff));
  redis.done = OrderKind::kFence;
  CHECK_FALSE(after(10));
}

TEST_CASE_METHOD(Appending, "a blank file is a lost one, unless all keys had been deleted") {
  after(3);
  const bool was_emptied = GENERATE(false, true);
  redis.empty = true;
  if (was_emptied) after(1);
  redis.run_id = redis.replid = "second";
  redis.done = OrderKind::kFence;
  redis.master = GENERATE(false, true);
  const std::optional<AofMark> mark = after(1, AofState::kBlank);
  REQUIRE(mark.has_value() == was_emptied);
  if (!mark) return;
  CHECK(mark == AofMark{"r1", 100, {}, true});
  CHECK(decode_aof_mark(encode(*mark), {}, encode_size(*mark)) == mark);
  CHECK(decode_aof_mark(encode(*mark), {}, "\n50 r1\n") == AofMark{"r1", 100});
}

TEST_CASE_METHOD(Appending, "a primary's blank file is a lost one if it was last seen longer") {
  const std::uint64_t last_seen = GENERATE(88U, 5000U);
  tracker = AofTracker(AofMark{"r1", 700, {{"r1", 900}}, true, {{"r1", 900 - last_seen}}});
  redis.empty = redis.master = true;
  redis.replid = "second";
  redis.done = OrderKind::kFence;
  redis.aof_bytes = 88;
  CHECK(after(1, AofState::kBlank).has_value() == (last_seen == 88));
}

TEST_CASE_METHOD(Appending, "a data set that never had a key, or has one again, is not emptied") {
  redis.empty = true;
  CHECK(after(3, AofState::kBlank) == AofMark{"r1", 100});
  CHECK(after(1) == AofMark{"r1", 100, {}, true});
  redis.empty = false;
  CHECK(after(1) == AofMark{"r1", 300});
}

TEST_CASE_METHOD(Appending, "a replica that has outlived its link notes where its file ends") {
  after(3);
  redis.link_up = false;
  redis.done = OrderKind::kFence;
  step = 0;
  CHECK_FALSE(after(1)->reached);
  CHECK(after(4) == AofMark{"r1", 300, StreamOffset{"r1", 300}});
}

TEST_CASE_METHOD(Appending, "a primary notes where it was last seen, if its file is whole") {
  after(3);
  after(1, AofState::kUncertain);
  redis.master = true;
  redis.done = OrderKind::kLead;
  redis.replid = "r2";
  CHECK(after(2, AofState::kUncertain)->reached == StreamOffset{});
  CHECK(after(1)->reached == StreamOffset{"r2", 700});
  const AofMark sized = *tracker.mark();
  CHECK(sized.start == StreamOffset{"r2", 0});
  CHECK(decode_aof_mark(encode(sized), encode(*sized.reached), encode_size(sized)) == sized);
  CHECK(after(2, AofState::kUncertain)->reached == StreamOffset{"r2", 900});
  const AofMark& mark = *tracker.mark();
  CHECK(decode_aof_mark(encode(mark), encode(*mark.reached)) == mark);
}

TEST_CASE_METHOD(Appending, "a primary that is demoted during a rewrite keeps its whole file") {
  redis.master = true;
  redis.done = OrderKind::kLead;
  after(3);
  after(1, AofState::kUncertain);
  redis.master = redis.link_up = false;
  redis.done = OrderKind::kFence;
  step = 0;
  CHECK(after(3, AofState::kUncertain) == AofMark{"r1", 100, StreamOffset{"r1", 400}});
  redis.replid = "r2";
  CHECK(after(1, AofState::kUncertain) == AofMark{"r1", 100, StreamOffset{}});
}

TEST_CASE("an AOF mark is read whole or not at all") {
  for (const AofMark& mark : {AofMark{}, AofMark{std::string(40, 'a'), 1234}}) {
    const std::string text = encode(mark);
    CHECK(decode_aof_mark(text) == mark);
    for (std::size_t size = 0; size < text.size(); ++size) {
      CHECK_FALSE(decode_aof_mark(text.substr(0, size)));
    }
  }
  CHECK_FALSE(decode_aof_mark("-1 r1\n"));
  CHECK_FALSE(decode_aof_mark("1 " + std::string(1000, 'a') + "\n"));
}

}  // namespace azimuth::aof_mark_test
