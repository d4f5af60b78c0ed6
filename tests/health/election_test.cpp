// Elections that something slow, deaf or late would keep from coming to an end.
#include <utility>

#include "health/leadership/choice.h"
#include "leadership_world.h"
#include "tests/catch.h"

namespace azimuth::election_test {

using azimuth::test::three;
using azimuth::test::three_and_a_reader;
using azimuth::test::Words;
using azimuth::test::World;

namespace {

const Words kVoters{"a1", "b2", "c3"};

// As an RDB file brings them back: of known lineage, and perhaps not whole.
void restart_redises(World& world, const Words& ids, const Words& words) {
  std::map<std::string, std::string> replids;
  for (const std::string& id : ids) {
    replids[id] = world.node(id).redis.replid;
    world.kill_redis(id);
  }
  world.run(20);
  for (const std::string& id : ids) {
    world.start_redis(id, words);
    world.node(id).redis.replid = replids[id];
  }
}

}  // namespace

TEST_CASE("I5: voters that have all restarted hear a distant reader out, and then elect") {
  World world;
  three_and_a_reader(world);
  world.away["d4"] = GENERATE(5, 50, 100);
  const std::int64_t restarted = world.now();
  SECTION("it holds no more") {
    restart_redises(world, kVoters, {"x"});
    REQUIRE(world.run_until([&] { return !world.leader().empty(); }, 5000));
    CHECK(world.now() - restarted < 1500);
  }
  SECTION("it holds more, and an operator is told") {
    restart_redises(world, kVoters, {});
    world.run(5000);
    CHECK(world.leader().empty());
    CHECK(world.node("d4").redis.words == Words{"x"});
    CHECK_THAT(world.machine("a1").view().why.text(), Catch::Contains("AZIMUTH ELECT FORCE d4"));
  }
}

TEST_CASE("I5: voters that have lost data wait 30 s for a reader, also after a restart") {
  World world;
  three_and_a_reader(world);
  SECTION("it is heard, and never answers") {
    world.filter = [](const std::string& from, const std::string&, const GroupMessage& message) {
      return from != "d4" || !std::holds_alternative<ProbeReply>(message);
    };
  }
  SECTION("the voters have not heard it since they started") {
    world.kill("d4");
    world.node("d4").boot = 0;
    for (const std::string& id : kVoters) world.kill(id);
    for (const std::string& id : kVoters) world.start(id);
  }
  restart_redises(world, kVoters, {"x"});
  world.run(28'000);
  CHECK(world.leader().empty());
  CHECK_THAT(world.machine("a1").view().why.text(),
             Catch::Contains("d4, without a vote, may hold more"));
  CHECK(world.run_until([&] { return !world.leader().empty(); }, 6000));
}

TEST_CASE("I5: a reader that holds more may restart while the voters wait for an operator") {
  World world;
  three_and_a_reader(world);
  restart_redises(world, kVoters, {});
  world.run(70'000);
  world.kill("d4");
  world.run(50'000);
  REQUIRE(world.leader().empty());
  SECTION("it returns") {
    world.start("d4");
    world.run(20'000);
    CHECK(world.leader().empty());
    CHECK(world.node("d4").redis.words == Words{"x"});
  }
  SECTION("it stays away for a minute") {
    world.forgive();
    CHECK(world.run_until([&] { return !world.leader().empty(); }, 15'000));
  }
}

TEST_CASE("I5: a reader's last answer counts at whichever voter coordinates the next ballot") {
  World world;
  three_and_a_reader(world);
  // Only a1 learns that the other voters are free to vote, so it coordinates every ballot.
  std::string coordinator = "a1";
  world.filter = [&](const std::string& from, const std::string& to, const GroupMessage& message) {
    return from == "d4" || to == coordinator || !std::holds_alternative<ProbeReply>(message);
  };
  for (const std::string& id : kVoters) world.kill_redis(id);
  world.run(70'000);
  world.kill("d4");
  coordinator = "b2";
  world.run(3000);
  for (const std::string& id : kVoters) world.start_redis(id);
  world.run(10'000);
  CHECK(world.leader().empty());
  CHECK_THAT(world.machine("b2").view().why.text(), Catch::Contains("AZIMUTH ELECT FORCE d4"));
}

TEST_CASE("I5: after an orderly stop, a reader that holds more may restart its Redis") {
  World world;
  three_and_a_reader(world);
  const azimuth::test::FakeRedis snapshot = world.node("a1").redis;
  REQUIRE(world.write("y"));
  world.run(500);
  for (const char* id : {"c3", "b2", "a1"}) world.leave(id);
  for (const std::string& id : kVoters) {
    world.start_redis_from_snapshot(id, snapshot);
    world.start(id);
  }
  world.run(10'000);
  REQUIRE(world.leader().empty());
  world.kill_redis("d4");
  world.run(10'000);
  CHECK(world.leader().empty());
}

TEST_CASE("a reader whose file reaches furthest wins, although another reader never returns") {
  World world;
  world.has_aofs = world.writes_checkpoints = true;
  three_and_a_reader(world);
  world.add("e5").settings.wants_vote = false;
  world.start("e5");
  REQUIRE(world.run_until_settled());
  REQUIRE(world.write("y"));
  world.run(500);
  world.kill("e5");
  for (const std::string& id : kVoters) world.start_redis_from_aof(id, {"x"});
  world.start_redis_from_aof("d4", {"x", "y"});
  REQUIRE(world.run_until([&] { return world.machine("d4").view().leading; }, 70'000));
  SECTION("at the first attempt") {}
  SECTION("again, in a ballot of its own") {
    world.slow_orders["d4"] = 3000;
    REQUIRE(world.run_until([&] { return !world.machine("d4").view().leading; }));
    world.slow_orders.clear();
  }
  REQUIRE(world.run_until_settled(70'000));
  CHECK(world.node("a1").redis.words == Words{"x", "y"});
}

TEST_CASE("I5: a reader that was elected by force counts its own data when it calls an election") {
  World world;
  three_and_a_reader(world);
  restart_redises(world, kVoters, {});
  world.run(5000);
  REQUIRE(world.force("a1", "d4").ok());
  REQUIRE(world.run_until([&] { return world.machine("d4").view().leading; }));
  SECTION("its promotion takes too long") { world.slow_orders["d4"] = 3000; }
  SECTION("its Redis restarts") { restart_redises(world, {"d4"}, {"x"}); }
  world.run(10'000);
  CHECK(world.leader().empty());
  CHECK_THAT(world.machine("a1").view().why.text(), Catch::Contains("AZIMUTH ELECT FORCE d4"));

  world.slow_orders.clear();
  REQUIRE(world.force("a1", "d4").ok());
  REQUIRE(world.run_until_settled());
  CHECK(world.node("a1").redis.words == Words{"x"});
}

TEST_CASE("I5: what a reader may hold, and nobody can place, is not overwritten by less") {
  World world;
  three_and_a_reader(world);
  azimuth::test::FakeRedis& reader = world.node("d4").redis;
  std::string advice = "AZIMUTH ELECT FORCE d4";
  SECTION("it has restarted from a file that keeps no lineage") {
    world.start_redis("d4", {"x"});
    restart_redises(world, kVoters, {});
    world.run(5000);
    CHECK(world.node("d4").redis.words == Words{"x"});
  }
  SECTION("it is being loaded") {
    reader.loading = reader.copying = true;
    advice = "wait until the Redis of d4 has loaded its data";
    restart_redises(world, kVoters, {});
    world.run(5000);
  }
  SECTION("it does not answer") {
    reader.alive = false;
    restart_redises(world, kVoters, {});
    world.run(5000);
  }
  CHECK(world.leader().empty());
  for (const std::string& id : kVoters)
    CHECK_THAT(world.machine(id).view().why.text(), Catch::Contains(advice));
}

TEST_CASE("a reader that has nothing to lose keeps nobody waiting") {
  World world;
  three_and_a_reader(world);
  SECTION("it is empty") { world.start_redis("d4"); }
  SECTION("a copy of it broke off, which had thrown away what was there") {
    world.node("d4").redis.words.clear();
    world.node("d4").redis.loading = true;
  }
  SECTION("a majority is whole") {
    world.start_redis("d4", {"x"});
    restart_redises(world, {"a1"}, {});
    REQUIRE(world.run_until([&] { return !world.leader().empty(); }, 3000));
    return;
  }
  restart_redises(world, kVoters, {"x"});
  REQUIRE(world.run_until([&] { return !world.leader().empty(); }, 5000));
}

// Each quorum write is on both.
TEST_CASE("I3: of two voters one that is whole is enough, once both have promised") {
  World world;
  for (const char* id : {"a1", "b2"}) world.add(id, true, 2);
  for (const char* id : {"a1", "b2"}) world.start(id);
  REQUIRE(world.run_until_settled());
  world.add("d4", true, 2);
  world.node("d4").settings.wants_vote = false;
  world.start("d4");
  REQUIRE(world.run_until_settled());
  REQUIRE(world.write("x"));
  world.run(500);
  world.cut("a1", "b2");
  REQUIRE(world.write("d4 is ahead by this, which no quorum has"));
  world.run(20);
  REQUIRE(world.node("d4").redis.words.size() == 2);
  REQUIRE(world.node("b2").redis.words.size() == 1);
  world.heal();
  SECTION("the primary's Redis restarts with less") { restart_redises(world, {"a1"}, {"x"}); }
  SECTION("the primary's Redis is gone") { world.kill_redis("a1"); }
  REQUIRE(world.run_until([&] { return world.leader() == "b2"; }, 3000));
}

// One way only: its own messages arrive.
TEST_CASE("I2: a leader that hears nobody any more keeps the others waiting for a bounded time") {
  World world;
  three(world);
  const std::int64_t deaf = world.now();
  world.filter = [](const std::string&, const std::string& to, const GroupMessage&) {
    return to != "a1";
  };
  REQUIRE(world.run_until([&] { return world.leader() == "b2"; }, 10'000));
  CHECK(world.now() - deaf < 3500);
}

TEST_CASE("the first winner is not heard, nor those after it: the group begins all the same") {
  World world;
  for (const std::string& id : kVoters) world.add(id);
  for (const std::string& id : kVoters) world.start(id);
  const int unheard = GENERATE(1, 2, 3);
  world.filter = [&](const std::string&, const std::string&, const GroupMessage& message) {
    return !std::holds_alternative<Renew>(message);
  };
  REQUIRE(world.run_until(
      [&] { return world.count("elected") == static_cast<std::size_t>(unheard); }, 20'000));
  REQUIRE(world.run_until(
      [&] { return world.count("stepped_down") == static_cast<std::size_t>(unheard); }, 20'000));
  CHECK(world.leader().empty());
  world.filter = nullptr;
  REQUIRE(world.run_until_settled(5000));
  CHECK(world.machine("c3").state().electorate.voters == kVoters);
}

TEST_CASE("a Redis that is slow to show its fence counts from when it has") {
  World world;
  three(world);
  REQUIRE(world.write("x"));
  world.run(500);
  world.slow_orders["c3"] = GENERATE(350, 500);
  world.kill("a1");
  world.kill_redis("a1");
  const std::int64_t killed = world.now();
  REQUIRE(world.run_until([&] { return world.leader() == "b2"; }, 10'000));
  CHECK(world.now() - killed < 2000);
  CHECK(world.count("ballot") == 2);  // the first of all, and this one
}

// The node of the dead Redis says so at once: then all have promised, and nobody has won yet.
TEST_CASE("a ballot in which all have answered waits for who may still show more") {
  World world;
  three(world);
  REQUIRE(world.write("x"));
  world.run(500);
  world.slow_orders["c3"] = GENERATE(350, 500);
  bool lost = false;
  SECTION("it is heard") {}
  SECTION("what it shows is lost on the way, once") {
    world.filter = [&](const std::string& from, const std::string&, const GroupMessage& message) {
      const auto* promise = std::get_if<Promise>(&message);
      const bool shows = from == "c3" && promise != nullptr && promise->intact;
      return !shows || std::exchange(lost, true);
    };
  }
  world.kill_redis("a1");
  const std::int64_t killed = world.now();
  REQUIRE(world.run_until([&] { return world.leader() == "b2"; }, 10'000));
  CHECK(world.now() - killed < 800);
  CHECK(world.count("ballot") == 2);  // the first of all, and this one
}

TEST_CASE(
    "I3: two members and a witness that is away: the one that is whole has every quorum write") {
  World world;
  for (const char* id : {"a1", "b2"}) world.add(id, true, 2);
  world.add("w3", false, 2);
  for (const char* id : {"a1", "b2", "w3"}) world.start(id);
  REQUIRE(world.run_until_settled());
  REQUIRE(world.run_until([&] {
    return world.machine("b2").state().electorate.voters == Words{"a1", "b2", "w3"};
  }));
  REQUIRE(world.write("x"));
  world.run(500);
  world.kill("w3");
  world.run(1000);
  SECTION("the primary's Redis restarts with less") { restart_redises(world, {"a1"}, {}); }
  SECTION("the primary's Redis is gone") { world.kill_redis("a1"); }
  SECTION("both restart, and nobody else has data") {
    restart_redises(world, {"a1", "b2"}, {"x"});
    REQUIRE(world.run_until([&] { return !world.leader().empty(); }, 3000));
    return;
  }
  REQUIRE(world.run_until([&] { return world.leader() == "b2"; }, 3000));
}

TEST_CASE("a voter that has promised a rival is asked again, since it may hold most") {
  World world;
  const Words five{"a1", "b2", "c3", "d4", "e5"};
  for (const std::string& id : five) world.add(id, true, 5);
  for (const std::string& id : five) world.start(id);
  REQUIRE(world.run_until_settled());
  world.run(500);
  for (const char* id : {"b2", "c3", "d4"}) world.cut("a1", id);
  REQUIRE(world.write("only e5 gets this"));
  world.run(20);
  world.kill("a1");
  std::uint64_t contested = 0;
  world.filter = [&](const std::string& from, const std::string& to, const GroupMessage& message) {
    const auto* prepare = std::get_if<Prepare>(&message);
    if (prepare == nullptr) return from == "b2" || !std::holds_alternative<Probe>(message);
    if (contested == 0) contested = prepare->epoch;
    return to != "e5" || prepare->epoch != contested;
  };
  REQUIRE(world.run_until([&] { return contested != 0; }));
  world.inject("b2", "e5", Reject{contested, contested, "e5", RejectReason::kPromised});
  REQUIRE(world.run_until([&] { return !world.leader().empty(); }));
  CHECK(world.leader() == "e5");
}

TEST_CASE("a ballot does not advise force while a voter has promised a rival") {
  World world;
  three(world);
  REQUIRE(world.write("x"));
  world.run(500);
  std::uint64_t contested = 0;
  std::string why;
  world.filter = [&](const std::string& from, const std::string& to, const GroupMessage& message) {
    if (const auto* prepare = std::get_if<Prepare>(&message)) contested = prepare->epoch;
    if (const auto* over = std::get_if<BallotOver>(&message)) why = over->why;
    return from != "c3" && to != "c3";
  };
  restart_redises(world, {"a1", "b2"}, {"x"});
  REQUIRE(world.run_until([&] { return contested != 0; }));
  const bool has_rival = GENERATE(false, true);
  if (has_rival)
    world.inject("a1", "c3", Reject{contested, contested, "c3", RejectReason::kPromised});
  REQUIRE(world.run_until([&] { return !why.empty(); }));
  CHECK_THAT(why, Catch::Contains("waiting for c3"));
  CHECK((why.find(kForceCommand) == std::string::npos) == has_rival);
}

TEST_CASE("the advice to force names a voter that has lost its state, if it holds most") {
  World world;
  three(world);
  REQUIRE(world.write("x"));
  REQUIRE(world.write("y"));
  world.run(500);
  world.kill("c3");
  world.node("c3").disk->forgetful = true;
  restart_redises(world, {"a1", "b2"}, {"x"});
  world.start("c3");
  world.run(5000);
  CHECK(world.leader().empty());
  CHECK_THAT(world.machine("a1").view().why.text(), Catch::Contains("AZIMUTH ELECT FORCE c3"));
}

}  // namespace azimuth::election_test
