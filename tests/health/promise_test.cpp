// Tests the replication position that a voter reports in an election (in its Promise message) after
// its Redis has restarted from an RDB or AOF. If that position is too low or too high, the wrong
// member may win, and data is lost.
#include <string>
#include <vector>

#include "health/leadership/leadership.h"
#include "tests/catch.h"

namespace azimuth::promise_test {

namespace {

// The voter b2, which has followed a1 in epoch 5. Its Redis has restarted with data.
struct Voter {
  Voter() {
    disk.cluster = settings.cluster = "test";
    disk.node = settings.node = "b2";
    settings.has_redis = disk.adopted = true;
    disk.promised = disk.accepted = 5;
    disk.promised_to = disk.leader = "a1";
    disk.electorate = {5, 3, {"a1", "b2", "c3"}};
    disk.forks = {{3, "r3", 0}, {5, "r5", 300}};
    redis.alive = true;
    redis.empty = false;
    redis.run_id = redis.replid = "restarted";
  }

  // Runs the node just long enough to learn that c3 leads epoch 7 with the history `forks`, and
  // that its own Redis is in the state `facts`. Saves the node's resulting state in `disk`.
  void follow(const std::vector<Fork>& forks, const LocalRedis& facts) {
    const Instant now{1000};
    Leadership node(settings, disk, 1, now);
    Renew renew;
    renew.epoch = 7;
    renew.ready = true;
    renew.forks = forks;
    node.on_message(now, "c3", renew, 0);
    node.on_redis(now, facts);
    disk = node.state();
    REQUIRE(disk.forks == forks);
  }

  // Starts the node from `disk`, and lets a1 begin an election. Returns the node's answer.
  Promise promise() {
    Leadership node(settings, disk, 2, Instant{1000});
    const Instant now{10'000};
    node.on_message(now, "a1", Prepare{9, 0, false, false, disk.electorate}, 0);
    redis.done_epoch = 9;
    node.on_redis(now, redis);
    const LeadershipOutbox outbox = node.take_outbox();
    for (const LeadershipOutbox::Send& send : outbox.sends) {
      if (const auto* sent = std::get_if<Promise>(&send.message)) return *sent;
    }
    FAIL("the voter promises nothing");
    return {};
  }

  LeadershipSettings settings;
  GroupState disk;
  LocalRedis redis;
};

}  // namespace

TEST_CASE_METHOD(Voter, "I5: the later checkpoint counts, whatever the fork table lists") {
  redis.checkpoints = {{disk.founding, {5, 400}, "r5", 400}, {disk.founding, {3, 900}, "r3", 900}};
  follow({{7, "r7", 0}}, redis);
  CHECK(promise().checkpoint == Position{5, 400});
}

TEST_CASE_METHOD(Voter, "I5: a checkpoint of other data does not count") {
  Checkpoint& found =
      redis.checkpoints.emplace_back(Checkpoint{disk.founding, {5, 400}, "r5", 400});
  SECTION("of another cluster") { ++found.founding; }
  SECTION("of an epoch that this node has never followed") { found.position.epoch = 6; }
  SECTION("of a backup whose restore has broken off") { disk.restoring = true; }
  CHECK(promise().checkpoint == Position{});
}

TEST_CASE_METHOD(Voter, "I5: a checkpoint tells deleted keys from lost ones") {
  redis.empty = true;
  CHECK(promise().empty);
  redis.checkpoints = {{disk.founding, {5, 400}, "r5", 400}};
  CHECK_FALSE(promise().empty);
}

TEST_CASE_METHOD(Voter, "I5: an orderly stop does not vouch for a snapshot of unknown origin") {
  disk.leader = "b2";
  disk.rested = 5;
  redis.forgets_offset = GENERATE(false, true);
  CHECK(promise().rested == redis.forgets_offset);
}

TEST_CASE_METHOD(Voter, "I3: an orderly stop does not vouch for an older snapshot") {
  disk.leader = "b2";
  disk.rested = 5;
  disk.members.stopped_at = {5, 400};
  redis.replid2 = "r5";
  redis.offset = GENERATE(399U, 400U);
  redis.second_offset = static_cast<std::int64_t>(redis.offset) + 1;
  CHECK(promise().rested == (redis.offset == 400));
  CHECK(promise().disk.complete == (redis.offset == 400));
}

TEST_CASE_METHOD(Voter, "I18: a synced file is complete only if nothing speaks against it") {
  disk.members.checkpoints_from = {3, 0};
  disk.members.synced_from = {3, 100};
  disk.members.quorum_epoch = 5;
  redis.forgets_offset = true;
  redis.checkpoints = {{disk.founding, {5, 400}, "r5", 400}};
  REQUIRE(promise().disk.complete);
  SECTION("it is from an earlier epoch") { redis.checkpoints[0].position = {3, 200}; }
  SECTION("it ends before syncing began") { disk.members.synced_from = {5, 401}; }
  SECTION("checkpoints had ceased") { disk.members.checkpoints_from = kNoLimit; }
  SECTION("Redis has loaded a snapshot instead") { redis.forgets_offset = false; }
  CHECK_FALSE(promise().disk.complete);
}

TEST_CASE_METHOD(Voter, "I5: a snapshot keeps its position if the next leader skips its epoch") {
  redis.replid = "r5";
  redis.offset = 400;
  follow({{3, "r3", 0}, {7, "r7", 250}}, redis);
  CHECK(promise().position == Position{5, 400});
}

}  // namespace azimuth::promise_test
