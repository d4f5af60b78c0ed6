// Tests a cluster whose Redis servers have different versions, as during a rolling upgrade. An
// older Redis cannot load a newer one's RDB in a full resync, so an older one should be the
// primary.

#include "health/replication/copy_queue.h"
#include "tests/catch.h"
#include "tests/health/leadership_world.h"
#include "tests/health/sync_stage.h"

namespace azimuth::mixed_versions_test {

using namespace azimuth::test;

namespace {

const ServerRelease kOld = server_release("7.0.15", "", ""), kNew = server_release("8.0.2", "", "");

// Starts the members a1, b2 and c3. The members in `upgraded` run the newer Redis.
void begin(World& world, const std::vector<std::string>& upgraded) {
  for (const char* const id : {"a1", "b2", "c3"}) {
    world.add(id);
    world.start(id);
    world.node(id).redis.release = kOld;
  }
  for (const std::string& id : upgraded) world.node(id).redis.release = kNew;
  REQUIRE(world.run_until_settled());
}

}  // namespace

TEST_CASE("a group begins with an older server as its primary") {
  World world;
  begin(world, {"a1", "b2"});
  CHECK(world.leader() == "c3");
  CHECK(world.machine("c3").view().why.empty());
}

TEST_CASE("of equals an older server succeeds a primary that is lost") {
  World world;
  begin(world, {"b2"});
  REQUIRE(world.leader() == "a1");
  REQUIRE(world.write("x"));
  world.run(300);
  world.kill("a1");
  world.kill_redis("a1");
  REQUIRE(world.run_until([&] { return !world.leader().empty(); }));
  CHECK(world.leader() == "c3");
}

TEST_CASE("an upgrade between releases that are newer than azimuth has the same guards") {
  // With a format of 0, the node does not know its server's RDB version, like a node of 0.5.0.
  const unsigned older = GENERATE(0U, 17U), newer = GENERATE(0U, 18U);
  World world;
  for (const char* const id : {"a1", "b2", "c3"}) {
    world.add(id);
    world.start(id);
    world.node(id).redis.release = with_format(server_release("12.0.0", "", ""), older);
  }
  world.node("b2").redis.release = with_format(server_release("12.2.0", "", ""), newer);
  REQUIRE(world.run_until_settled());
  REQUIRE(world.leader() == "a1");
  REQUIRE(world.write("x"));
  world.run(300);
  CHECK_FALSE(world.switch_over("a1", "b2").ok());
  world.kill("a1");
  world.kill_redis("a1");
  REQUIRE(world.run_until([&] { return !world.leader().empty(); }));
  CHECK(world.leader() == "c3");
}

TEST_CASE("a switchover goes to an older server first, and says what a newer one would do") {
  World world;
  begin(world, {"b2"});
  world.run(300);
  SECTION("to anybody") {
    REQUIRE(world.switch_over("a1", "").ok());
    REQUIRE(world.run_until([&] { return !world.leader().empty() && world.leader() != "a1"; }));
    CHECK(world.leader() == "c3");
  }
  SECTION("to a newer one, before its turn") {
    const Outcome outcome = world.switch_over("a1", "b2");
    REQUIRE_FALSE(outcome.ok());
    CHECK(outcome.error().message ==
          "the Redis of c3 is older than that of b2, and cannot load a full copy of it: upgrade c3 "
          "first, or switch over to it");
  }
  SECTION("to a newer one, when only the primary is left to upgrade") {
    world.node("c3").redis.release = kNew;
    world.run(300);
    REQUIRE(world.switch_over("a1", "b2").ok());
    REQUIRE(world.run_until([&] { return world.leader() == "b2"; }));
    REQUIRE(world.run_until([&] { return world.machine("b2").too_old().contains("a1"); }));
    CHECK(world.saw("too_old"));
    CHECK(world.machine("b2").view().why.text() ==
          "the Redis of a1 is older than that of b2, and cannot load a full copy of it: upgrade "
          "a1");
    world.node("a1").redis.release = kNew;
    REQUIRE(world.run_until([&] { return world.machine("b2").too_old().empty(); }));
    CHECK(world.machine("b2").view().why.empty());
  }
}

TEST_CASE("a Redis that is too old for a copy waits until it is upgraded, and holds up nobody") {
  CopyQueue queue;
  const CopyId b{0, 1}, c{1, 1};
  const Instant now{1000};
  queue.on_too_old(now, {"b1"});
  queue.on_want(now, b, "b1", first_copy());
  auto out = queue.take_outbox();
  REQUIRE(out.sends.size() == 1);
  CHECK_FALSE(out.sends[0].go);
  CHECK(out.sends[0].note.too_old);
  CHECK(decode_sync_note(encode(out.sends[0].note)) == out.sends[0].note);
  CHECK(out.events.at(0).reason.find("too old to load a copy of this one") != std::string::npos);
  CHECK(queue.report(now).at(0).reason.find("too old") != std::string::npos);

  queue.on_want(now, c, "c1", first_copy());
  out = queue.take_outbox();
  REQUIRE(out.sends.size() == 1);
  CHECK((out.sends[0].go && out.sends[0].to == c));
  queue.on_over(now, c, true);
  CHECK(queue.take_outbox().sends.empty());

  queue.on_too_old(now, {});
  out = queue.take_outbox();
  REQUIRE(out.sends.size() == 1);
  CHECK((out.sends[0].go && out.sends[0].to == b));
}

}  // namespace azimuth::mixed_versions_test
