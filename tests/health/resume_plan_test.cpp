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
    has_backlog = false;
    redis.primary = kParkedPrimary;
    redis.replid = "old";
    redis.offset = offset;
  }
  void load_as_primary(std::uint64_t offset) {
    redis.alive = redis.master = has_backlog = true;
    redis.replid = "own";
    redis.replid2 = "old";
    redis.offset = offset;
    redis.second_offset = static_cast<std::int64_t>(offset + 1);
  }
  void follow_in_vain() {
    redis.master = false;
    redis.primary = "127.0.0.1:40000";
  }
  std::optional<ResumePlan> plan(OrderKind kind = OrderKind::kFollow) {
    return planner.plan({kind, forks.back().epoch, "a", forks.back().replid}, redis, has_backlog,
                        forks);
  }

  std::vector<Fork> forks{{1, "old", 0}, {2, "new", 100}};
  LocalRedis redis;
  bool has_backlog = false;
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

TEST_CASE_METHOD(Resumption, "following a leader that served no replica changes no plan") {
  const OrderKind kind = GENERATE(OrderKind::kLead, OrderKind::kFollow);
  const bool is_parked = GENERATE(false, true);
  for (std::uint64_t offset = 50; offset < 150; ++offset) {
    CAPTURE(kind, is_parked, offset);
    redis = {};
    is_parked ? load_parked(offset) : load_as_primary(offset);
    const std::optional<ResumePlan> before = plan(kind);
    follow_in_vain();
    CHECK(plan(kind) == before);
  }
}

TEST_CASE_METHOD(Resumption, "I5: a Redis that was a primary without a backlog is given none") {
  load_as_primary(100);
  has_backlog = false;
  follow_in_vain();
  CHECK_FALSE(plan(OrderKind::kLead));
  CHECK_FALSE(plan(OrderKind::kFollow));
}

TEST_CASE_METHOD(Resumption, "a replica that has synced needs no stand-in in a failover") {
  load_parked(86);
  redis.primary = "127.0.0.1:40000";
  has_backlog = true;
  CHECK_FALSE(plan(OrderKind::kFollow));
  CHECK_FALSE(plan(OrderKind::kLead));
}

TEST_CASE_METHOD(Resumption, "a Redis that may differ from the primary keeps its own id") {
  load_as_primary(100);
  SECTION("a write after the load has brought it to the same offset") { redis.second_offset = 70; }
  SECTION("it has failed to apply a write") { redis.diverged = true; }
  SECTION("it has begun to load a full copy") { redis.loading = true; }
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
