// Tests that cluster.prefer breaks ties in an election, and moves the primary back to a preferred
// member without flapping.
#include "health/leadership/choice.h"
#include "health/leadership/policies.h"
#include "tests/catch.h"
#include "tests/health/ballot_answers.h"
#include "tests/health/leadership_world.h"

namespace azimuth::placement_test {

namespace {

using policy::Placement;
using test::World;
using Names = std::vector<std::string>;

void prefer(World& world, const std::string& id, const Names& names) {
  test::Node& node = world.node(id);
  node.settings.prefer = {names, seconds(2)};
  if (node.machine) node.machine->set_preference(Instant{world.now()}, node.settings.prefer);
}

void all_prefer(World& world, const Names& names) {
  for (const char* id : {"a1", "b2", "c3"}) prefer(world, id, names);
}

bool comes_to_lead(World& world, const std::string& id) {
  return world.run_until([&] { return world.leader() == id && world.settled(); });
}

}  // namespace

TEST_CASE("a node ranks by the first name that it bears: its own, its zone's or its region's") {
  const Preference preference{{"a2", "zone-a", "eu"}};
  CHECK(preference.rank("a2", "zone-a", "eu") == 0);
  CHECK(preference.rank("a1", "zone-a", "eu") == 1);
  CHECK(preference.rank("b1", "zone-b", "eu") == 2);
  CHECK(preference.rank("c1", "", "") == 3);
  CHECK(Preference{}.digest() == 0);
  CHECK(Preference{{"a", "b"}}.digest() != Preference{{"b", "a"}}.digest());
  CHECK(Preference{{"a", "b"}}.digest() != Preference{{"ab"}}.digest());
}

TEST_CASE("the preference comes after the data and the older server, and before the id") {
  Promise equal;
  equal.has_redis = equal.alive = equal.intact = equal.known = true;
  equal.position = {1, 100};
  equal.copy_format = 10;
  const auto winner = [&](const Promise& of_c3) {
    const Electorate three{1, 1, {"a1", "b2", "c3"}};
    const Promises promises{{"b2", equal}, {"c3", of_c3}};
    const std::vector<Fork> forks{{1, "r1", 0}};
    return test::decide({three, promises, forks, {}, {}, false, {}, {}, {{"b2", 1}, {"c3", 0}}})
        .winner;
  };
  CHECK(winner(equal) == "c3");
  Promise behind = equal, newer = equal;
  behind.position.offset = 99;
  newer.copy_format = 12;
  CHECK(winner(behind) == "b2");
  CHECK(winner(newer) == "b2");
}

TEST_CASE("a member must be fit without a break, and each attempt doubles the wait") {
  const Preference preference{{"b", "c"}, seconds(10)};
  const Placement::Candidate fit{"b", 0, "", preference.digest()};
  Placement placement;
  Instant now{1000};
  const auto waited_s = [&] {
    const Instant since = now;
    while (placement.on_tick(now, preference, {fit}).empty()) now = now + seconds(1);
    return (now - since).ms / 1000;
  };
  CHECK(placement.on_tick(now, preference, {fit}).empty());
  now = now + seconds(9);
  CHECK(placement.on_tick(now, preference, {{"b", 0, "b does not answer", 0}}).empty());
  CHECK(placement.why() == "the primary is wanted at b, but b does not answer");
  for (const int expected : {10, 20, 40, 80, 160, 320, 640, 640}) CHECK(waited_s() == expected);
  now = now + seconds(1281);
  CHECK(waited_s() == 10);
}

TEST_CASE("the best member that is fit is waited for; one that is not fit is passed over") {
  const Preference preference{{"b", "c"}, seconds(10)};
  const Placement::Candidate b{"b", 0, "", preference.digest()}, away{"b", 0, "is away", 0};
  const Placement::Candidate c{"c", 1, "", preference.digest()};
  Placement one, other;
  CHECK(one.on_tick(Instant{0}, preference, {away, c}).empty());
  CHECK(one.on_tick(Instant{10'000}, preference, {away, c}) == "c");
  CHECK(other.on_tick(Instant{0}, preference, {away, c}).empty());
  CHECK(other.on_tick(Instant{10'000}, preference, {b, c}).empty());
  CHECK(other.on_tick(Instant{20'000}, preference, {b, c}) == "b");
}

TEST_CASE("failed moves delay a move that ends an outage by a minute at most") {
  Placement placement;
  const Instant now{1000};
  for (int attempt = 0; attempt < 6; ++attempt) placement.pause_after_attempt(now, seconds(5));
  CHECK(placement.is_paused(now + seconds(59), true));
  CHECK_FALSE(placement.is_paused(now + seconds(60), true));
  CHECK(placement.is_paused(now + seconds(60), false));
}

TEST_CASE("the primary goes where it is preferred, fails over to the next best, and comes back") {
  World world;
  three(world);
  REQUIRE(world.leader() == "a1");
  all_prefer(world, {"b2", "c3"});
  REQUIRE(world.write("x"));
  REQUIRE(comes_to_lead(world, "b2"));
  world.kill("b2");
  REQUIRE(world.run_until([&] { return !world.leader().empty(); }));
  CHECK(world.leader() == "c3");
  world.start("b2");
  REQUIRE(comes_to_lead(world, "b2"));
  CHECK(world.count("preferred") == 2);
}

TEST_CASE("lists that differ move nothing, even if each two neighbours agree on an order") {
  World world;
  three(world);
  prefer(world, "a1", {"b2", "a1", "c3"});
  prefer(world, "b2", {"c3", "b2", "a1"});
  prefer(world, "c3", {"a1", "c3", "b2"});
  world.run(10'000);
  CHECK_FALSE(world.saw("hand_over"));
  CHECK_THAT(world.machine("a1").placing(), Catch::Contains("b2 has another cluster.prefer"));
}

TEST_CASE("a switchover by hand holds until that primary is lost") {
  World world;
  three(world);
  all_prefer(world, {"a1"});
  REQUIRE(world.run_until([&] { return world.switch_over("a1", "c3").ok(); }));
  REQUIRE(comes_to_lead(world, "c3"));
  world.run(10'000);
  CHECK(world.leader() == "c3");
  CHECK_THAT(world.machine("c3").placing(), Catch::Contains("by hand"));
  world.kill("a1");
  world.leave("c3");
  world.start("c3");
  REQUIRE(world.run_until([&] { return !world.leader().empty(); }));
  world.start("a1");
  CHECK(comes_to_lead(world, "a1"));
}

TEST_CASE("asking for the present primary succeeds, and keeps it there") {
  World world;
  three(world);
  all_prefer(world, {"c3"});
  CHECK(world.switch_over("b2", "a1").ok());
  CHECK(world.switch_over("a1", "a1").ok());
  world.run(10'000);
  CHECK_FALSE(world.saw("hand_over"));
  all_prefer(world, {"b2"});
  CHECK(comes_to_lead(world, "b2"));
}

TEST_CASE("a switchover that keeps failing is tried ever more rarely") {
  World world;
  three(world);
  world.handed_over_drains = false;
  all_prefer(world, {"b2"});
  world.run(60'000);
  CHECK(world.leader() == "a1");
  // Four attempts fit into the 60 s. They follow waits of 2, 4, 8 and 16 s, and each takes 5 s to
  // fail.
  CHECK(world.count("hand_over_failed") == 4);
}

}  // namespace azimuth::placement_test
