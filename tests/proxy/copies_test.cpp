#include "proxy/group/replication/copies.h"

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "tests/catch.h"

namespace azimuth::copies_test {

namespace {

constexpr Instant kNow{1000};
constexpr std::uint64_t kEpoch = 7;

GroupView view_of_three() {
  GroupView view;
  view.epoch = kEpoch;
  view.leading = true;
  view.quorum_copies = 2;
  view.counted = {"a", "b", "c"};
  view.allows_quorum = true;
  return view;
}

// One node's Copies object, and the messages that it has sent.
struct End {
  Applied safe;
  std::vector<std::pair<std::string, GroupMessage>> sent;
  Copies copies{safe, [this](const std::string& to, const GroupMessage& message) {
                  sent.emplace_back(to, message);
                }};
};

}  // namespace

TEST_CASE("A voter tells of its copy when it is asked, and for a while of each step") {
  End voter;
  voter.copies.on_applied(kNow, "a", {kEpoch, 100});
  // The voter sends nothing yet. The leader asks for offsets only when a client uses `quorum`
  // durability.
  CHECK(voter.sent.empty());
  CHECK(voter.copies.on_message(kNow, "a", TellApplied{kEpoch}));
  voter.copies.on_applied(kNow, "a", {kEpoch, 200});
  voter.copies.on_applied(kNow + seconds(60), "a", {kEpoch, 300});
  REQUIRE(voter.sent.size() == 2);
  CHECK(voter.sent[0].first == "a");
  CHECK(std::get<HasApplied>(voter.sent[0].second).position == Position{kEpoch, 100});
  CHECK(std::get<HasApplied>(voter.sent[1].second).position == Position{kEpoch, 200});
  // The voter reports no offset for an epoch that it does not follow.
  CHECK(voter.copies.on_message(kNow, "b", TellApplied{kEpoch + 1}));
  CHECK(voter.sent.size() == 2);
}

TEST_CASE("The primary's node asks the voters, and says who is of a release that does not answer") {
  End leader;
  leader.copies.lead(view_of_three(), "a", 50);
  CHECK(leader.copies.await() == std::vector<std::string>{"b", "c"});
  REQUIRE(leader.sent.size() == 2);
  CHECK(leader.sent[0].first == "b");
  CHECK(leader.copies.on_message(kNow, "b", HasApplied{{kEpoch, 80}}));
  CHECK(leader.safe.get() == Position{kEpoch, 80});
  CHECK(leader.copies.await() == std::vector<std::string>{"c"});
  leader.copies.on_grants({{.id = "c", .in_sync = true, .whole = true, .offset = 90}});
  CHECK(leader.safe.get() == Position{kEpoch, 90});
  CHECK_FALSE(leader.copies.on_message(kNow, "b", Probe{}));
}

TEST_CASE("I3: nothing is safe until a majority knows that the epoch has quorum writes") {
  End leader;
  GroupView view = view_of_three();
  view.allows_quorum = false;
  leader.copies.lead(view, "a", 80);
  leader.copies.on_message(kNow, "b", HasApplied{{kEpoch, 80}});
  CHECK(leader.safe.get() == Position{});
  leader.copies.lead(view_of_three(), "a", 80);
  CHECK(leader.safe.get() == Position{kEpoch, 80});
}

TEST_CASE("I3: a voter confirms no copy that its Redis may have lost") {
  End voter;
  LocalRedis redis;
  redis.alive = true;
  voter.copies.on_applied(kNow, "a", {kEpoch, 100});
  voter.copies.on_redis(redis);
  voter.copies.on_message(kNow, "a", TellApplied{kEpoch});
  REQUIRE(voter.sent.size() == 1);
  SECTION("Redis has stopped") { redis.alive = false; }
  SECTION("Redis loads a full copy") { redis.loading = true; }
  voter.copies.on_redis(redis);
  voter.copies.on_message(kNow, "a", TellApplied{kEpoch});
  CHECK(voter.sent.size() == 1);
}

TEST_CASE("I3: a confirmed copy stops counting when its Redis has restarted") {
  End leader;
  GroupView view = view_of_three();
  view.quorum_copies = 3;
  view.counted = {"a", "b", "c", "d", "e"};
  leader.copies.lead(view, "a", 100);
  leader.copies.on_message(kNow, "b", HasApplied{{kEpoch, 50}});
  leader.copies.on_message(kNow, "c", HasApplied{{kEpoch, 100}});
  const bool follows_again = GENERATE(false, true);
  leader.copies.on_grants({{.id = "b", .in_sync = true, .whole = true, .offset = 100},
                           {.id = "c", .in_sync = follows_again, .whole = false, .offset = 20}});
  CHECK(leader.safe.get() == Position{kEpoch, 50});
  leader.copies.on_message(kNow, "c", HasApplied{{kEpoch, 100}});
  CHECK(leader.safe.get() == Position{kEpoch, 100});
}

}  // namespace azimuth::copies_test
