// Tests where the primary moves when members are impaired, which means that their packets are late
// or lost (invariant I17). Also tests a switchover to a replica that must first catch up.
#include "tests/catch.h"
#include "tests/health/leadership_world.h"

namespace azimuth::impaired_moves_test {
namespace {

using test::Words;
using test::World;

bool comes_to_lead(World& world, const std::string& id, std::int64_t within_ms = 1000) {
  return world.run_until([&] { return world.leader() == id; }, within_ms);
}

// Makes the replicas of a1 report a lag of `lag` bytes, by lowering the offsets in their messages.
// The lag is faked because a simulated write advances the offset only by one. `lag` is kept by
// reference, so the caller can change it later.
void report_lag(World& world, const std::uint64_t& lag) {
  for (const char* id : {"a1", "b2", "c3"}) world.node(id).redis.offset_before = 100'000'000;
  world.rewrite = [&lag](GroupMessage& message) {
    if (auto* const grant = std::get_if<Grant>(&message))
      grant->offset -= std::min(lag, grant->offset);
  };
  world.run(1000);
}

}  // namespace

TEST_CASE("I17: an impaired primary hands over to a member that is well, and loses nothing") {
  World world;
  three(world);
  REQUIRE(world.write("x"));
  world.impaired = {"b2"};
  world.run(1000);
  CHECK_FALSE(world.saw("hand_over"));
  CHECK_THAT(world.switch_over("a1", "b2").error().message, Catch::StartsWith("b2 is impaired"));
  world.impaired = {"a1", "b2"};
  REQUIRE(comes_to_lead(world, "c3"));
  CHECK(world.node("c3").redis.words == Words{"x"});
}

TEST_CASE("I17: an impaired member comes last, but still takes over if no other can") {
  World world;
  three(world);
  world.impaired = {"b2"};
  world.run(500);
  SECTION("in a switchover") {
    REQUIRE(world.switch_over("a1", "").ok());
    CHECK(comes_to_lead(world, "c3"));
  }
  SECTION("in an election") {
    world.kill("a1");
    CHECK(comes_to_lead(world, "c3", 2000));
    CHECK_FALSE(world.saw("hand_over"));
  }
  SECTION("alone") {
    world.leave("c3");
    world.run(100);
    REQUIRE(world.switch_over("a1", "").ok());
    CHECK(comes_to_lead(world, "b2"));
  }
}

TEST_CASE("I17: trouble that follows the primary moves it only to members that have recovered") {
  World world;
  three(world);
  const auto moves_in_a_minute = [&] {
    const std::size_t before = world.count("hand_over");
    for (const std::int64_t end = world.now() + 60'000; world.now() < end;
         world.run_to_next_event(50))
      world.impaired = {world.leader()};
    return world.count("hand_over") - before;
  };
  // The two other members take over in turn. The next move waits until a1 has recovered.
  CHECK(moves_in_a_minute() == 2);
  CHECK(moves_in_a_minute() == 2);
  CHECK(moves_in_a_minute() + moves_in_a_minute() <= 3);
}

TEST_CASE("I17: the primary leaves its zone although only its impaired neighbour has all writes") {
  World world;
  for (const char* id : {"a1", "a2", "b3", "c4", "d5"}) world.add(id, true, 5);
  for (const char* id : {"a1", "a2", "b3", "c4", "d5"}) world.start(id);
  REQUIRE(world.run_until_settled());
  world.lags = {{"b3", 600'000}, {"c4", 600'000}, {"d5", 600'000}};
  REQUIRE(world.write("only in the zone"));
  world.impaired = {"a1", "a2"};
  SECTION("with fast disks") { CHECK(comes_to_lead(world, "b3", 20'000)); }
  SECTION("with slow disks elsewhere") {
    for (const char* id : {"b3", "c4", "d5"}) world.slow_down_disk(id, 2000);
    CHECK(comes_to_lead(world, "b3", 30'000));
    CHECK(world.count("elected") == 2);
  }
  SECTION("but if it dies, the neighbour keeps those writes") {
    world.filter = [](auto& from, auto&, auto&) { return from != "a1"; };
    // a1 is silent for a while before it is killed. That way, gossip reports its death only just
    // before the election.
    world.run(400);
    world.kill("a1");
    CHECK(comes_to_lead(world, "a2", 2000));
  }
}

TEST_CASE("I17: an impaired primary steps down only when its writes reach no healthy member") {
  World world;
  three(world);
  world.run(500);
  world.unreached = {"a1"};
  REQUIRE(world.write("alone"));
  world.impaired = {"a1"};
  world.run(4000);
  CHECK(world.leader() == "a1");
  CHECK(comes_to_lead(world, "b2", 15'000));
}

TEST_CASE("I17: cluster.prefer waits a minute for a member to stay well, and two after a relapse") {
  World world;
  three(world);
  for (const char* id : {"a1", "b2", "c3"})
    world.node(id).machine->set_preference(Instant{world.now()}, {{"a1", "b2"}, seconds(1)});
  for (const std::int64_t wait_ms : {60'000, 120'000}) {
    world.impaired = {"a1"};
    REQUIRE(comes_to_lead(world, "b2"));
    world.impaired = {};
    for (const std::int64_t end = world.now() + wait_ms; world.now() < end;)
      world.run_to_next_event(200);
    CHECK_THAT(world.machine("b2").placing(), Catch::Contains("a1"));
    CHECK(world.leader() == "b2");
    REQUIRE(comes_to_lead(world, "a1", 5000));
  }
}

TEST_CASE("I17: a few failed connections of a member that loses packets move no primary") {
  World world;
  three(world);
  unsigned grants = 0;
  world.filter = [&](auto& from, auto&, const GroupMessage& message) {
    return from != "c3" || !std::holds_alternative<Grant>(message) || ++grants % 3 != 0;
  };
  const auto complain_for = [&](int duration_s) {
    for (int second = 0; second < duration_s; ++second) {
      world.node("c3").machine->on_reach(Instant{world.now()}, {"a1"}, true);
      world.run(1000);
    }
  };
  complain_for(12);
  CHECK(world.leader() == "a1");
  // Failures that last this long point to a firewall rather than to packet loss.
  complain_for(12);
  CHECK(world.leader() != "a1");
}

TEST_CASE(
    "a switchover slows writes while a lagging successor advances, and holds them only then") {
  World world;
  three(world);
  std::uint64_t lag = GENERATE(600'000U, 6'000'000U);
  report_lag(world, lag);
  REQUIRE(world.switch_over("c3", "b2").ok());
  const std::uint64_t step = lag / 6;
  for (; lag > step; lag -= step) {
    world.run(1000);
    CHECK(world.machine("a1").awaits_successor());
    CHECK(world.write("w" + std::to_string(lag)));
  }
  CHECK(world.node("c3").results.back().standing == WishStanding::kNotYet);
  SECTION("it arrives") {
    world.rewrite = nullptr;
    CHECK(comes_to_lead(world, "b2"));
  }
  SECTION("it stands still") {
    world.run(3500);
    CHECK_THAT(world.node("c3").results.back().text, Catch::Contains("did not catch up"));
    CHECK_FALSE(world.saw("hand_over"));
  }
  CHECK_FALSE(world.machine("a1").awaits_successor());
}

TEST_CASE("a catch-up gives way to a more urgent request, and ends with its cause") {
  World world;
  three(world);
  const std::uint64_t lag = 6'000'000;
  report_lag(world, lag);
  world.impaired = {"a1"};
  world.run(500);
  Leadership& primary = *world.node("a1").machine;
  REQUIRE(primary.awaits_successor());
  SECTION("requests") {
    CHECK(world.switch_over("a1", "c3").ok());
    CHECK_FALSE(world.switch_over("a1", "b2").ok());
    primary.on_leaving(Instant{world.now()});
    primary.ask(Instant{world.now()}, {Wish::Kind::kSwitchOver, 7, {}, false});
    world.run(100);
    const std::vector<WishResult>& results = world.node("a1").results;
    REQUIRE(results.size() == 2);
    CHECK(results.front().text == "to c3: the primary stops");
    CHECK(results.back().accepted);
  }
  SECTION("an operator calls it off") {
    CHECK(world.switch_over("a1", "a1").ok());
    CHECK_FALSE(primary.awaits_successor());
  }
  SECTION("recovery") {
    world.impaired = {};
    world.run(10);
    CHECK_FALSE(primary.awaits_successor());
  }
}

}  // namespace azimuth::impaired_moves_test
