#include "health/replication/long_step.h"

#include <string>

#include "tests/catch.h"

namespace azimuth::long_step_test {
namespace {

struct SampledMember {
  Instant now{1000};
  CatchUp sync;
  RedisState redis;
  RedisStatus status = RedisStatus::kUp;
  bool has_ended = false;
  StepMeter meter;

  // Lets Redis report `info`, and samples the member once a second.
  LongStep after(int duration_s, const std::string& info = "") {
    apply_info(redis, info);
    for (int i = 0; i < duration_s; ++i) {
      now = now + seconds(1);
      meter.on_member(now, sync, status, redis, has_ended);
    }
    return meter.step(now);
  }
  LongStep loads(int duration_s, int bytes) {
    return after(duration_s, "loading:1\r\nloading_total_bytes:1000\r\nloading_loaded_bytes:" +
                                 std::to_string(bytes) + "\r\n");
  }
  void begin_copy() {
    sync.on_asked(now, 1, "a1");
    sync.on_full(now, 1, "id", 0);
    sync.on_bytes(now, 1, 250, 1000);
  }
};

TEST_CASE("each stage of a full copy has its own share and estimate") {
  SampledMember member;
  member.sync.on_asked(member.now, 1, "a1");
  CHECK(member.after(1).stage == StepStage::kNone);
  CHECK(member.after(100).text() == "waiting for a snapshot");
  member.begin_copy();
  CHECK(member.after(1).text() == "copying (25 %)");
  member.sync.on_copied(member.now, 1);
  CHECK(member.loads(100, 0).text() == "dropping its old data");
  member.loads(10, 250);
  CHECK(member.loads(1, 500).text() == "loading its data (50 %, 20 s left)");
  member.sync = {};
  member.after(100,
               "loading:0\r\naof_rewrite_in_progress:1\r\ncurrent_save_keys_total:8\r\n"
               "current_save_keys_processed:1\r\n");
  CHECK(member.after(1, "current_save_keys_processed:2\r\n").text() ==
        "writing its AOF (25 %, 10 min left)");
  CHECK(member.after(1, "aof_rewrite_in_progress:0\r\n").stage == StepStage::kNone);
}

TEST_CASE("a load may take hours, but may not stand still for a minute") {
  SampledMember member;
  for (int bytes = 1; bytes < 500; ++bytes) REQUIRE(member.loads(50, bytes).moves());
  CHECK(member.loads(61, 500).text() == "loading its data (50 %, no progress for 60 s)");
  CHECK_FALSE(member.after(1).moves());
  CHECK(member.loads(1, 501).moves());
}

TEST_CASE("only a stage whose progress Redis reports can stand still") {
  SampledMember member;
  CHECK(member.after(700, "master_sync_in_progress:1\r\n").moves());
  CHECK(member.after(700, "master_sync_in_progress:0\r\naof_rewrite_in_progress:1\r\n").moves());
  CHECK_FALSE(member.after(700, "current_save_keys_total:8\r\n").moves());
}

TEST_CASE("a Redis that falls silent with a copy is dropping its old data") {
  SampledMember member;
  member.begin_copy();
  if (GENERATE(true, false)) member.sync.on_copied(member.now, 1);
  member.status = RedisStatus::kStuck;
  member.after(13);
  member.sync.on_end(member.now, 1);
  member.status = RedisStatus::kDown;
  CHECK(member.after(500).text() == "dropping its old data");
  SECTION("but not for ever") { CHECK(member.after(100).stalled_s != 0); }
  SECTION("until its process ends") {
    member.has_ended = true;
    CHECK(member.after(1).stage == StepStage::kNone);
  }
}

TEST_CASE("a fault of Redis is no long step") {
  SampledMember member;
  SECTION("silence without a copy") { member.status = RedisStatus::kStuck; }
  SECTION("a crash during a load") {
    member.loads(5, 1);
    member.status = RedisStatus::kDown;
  }
  SECTION("a rewrite that keeps failing") {
    member.after(1, "aof_rewrite_in_progress:1\r\naof_last_bgrewrite_status:err\r\n");
  }
  CHECK(member.after(5).stage == StepStage::kNone);
}

}  // namespace
}  // namespace azimuth::long_step_test
