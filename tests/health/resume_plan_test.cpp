#include "health/leadership/resume_plan.h"

#include <vector>

#include "health/redis/parked.h"
#include "tests/catch.h"

namespace azimuth::resume_plan_test {
namespace {

// All members have stopped under the id "old", and the new primary has begun at offset 100.
struct Resumption {
  void load_parked(std::uint64_t offset) {
    redis.alive = true;
    redis.primary = kParkedPrimary;
    redis.replid = "old";
    redis.offset = offset;
  }
  void load_as_primary(std::uint64_t offset) {
    redis.alive = redis.master = true;
    redis.replid = "own";
    redis.replid2 = "old";
    redis.offset = offset;
    redis.second_offset = static_cast<std::int64_t>(offset + 1);
  }
  std::optional<ResumePlan> plan(OrderKind kind = OrderKind::kFollow) {
    return planner.plan({kind, forks.back().epoch, "a", forks.back().replid}, redis, redis.master,
                        forks);
  }

  std::vector<Fork> forks{{1, "old", 0}, {2, "new", 100}};
  LocalRedis redis;
  ResumePlanner planner;
};

}  // namespace

TEST_CASE_METHOD(Resumption, "a parked Redis gets a backlog under its own id before it leads") {
  load_parked(100);
  CHECK(plan(OrderKind::kLead) == ResumePlan{"old", 100, "old"});
  CHECK_FALSE(plan(OrderKind::kFence));
}

TEST_CASE_METHOD(Resumption, "I5: the stand-in fills no gap but that of one ping") {
  for (std::uint64_t offset = 50; offset < 150; ++offset) {
    CAPTURE(offset);
    redis = {};
    load_parked(offset);
    CHECK(plan().has_value() == (offset == 86));
    redis = {};
    load_as_primary(offset);
    if (offset == 86 || offset == 100) {
      CHECK(plan() == ResumePlan{"own", offset, "old", offset == 86});
    } else {
      CHECK_FALSE(plan());
    }
  }
}

TEST_CASE_METHOD(Resumption, "a Redis that may differ from the primary keeps its own id") {
  load_as_primary(100);
  SECTION("a write after the load has brought it to the same offset") { redis.second_offset = 70; }
  SECTION("it has failed to apply a write") { redis.diverged = true; }
  SECTION("its snapshot is from another history") { redis.replid2 = "other"; }
  CHECK_FALSE(plan());
}

TEST_CASE_METHOD(Resumption, "a Redis gives its snapshot's id back if another primary comes") {
  load_as_primary(100);
  REQUIRE(plan());
  redis.master = false;
  redis.replid.swap(redis.replid2);
  CHECK_FALSE(plan());
  forks.back() = {3, "later", 120};
  CHECK(plan() == ResumePlan{"old", 100, "own"});
}

}  // namespace azimuth::resume_plan_test
