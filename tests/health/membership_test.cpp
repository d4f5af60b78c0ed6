// Voters and members that come, go, or have lost their memory.

#include "leadership_world.h"
#include "tests/catch.h"

namespace azimuth::membership_test {

using azimuth::test::three;
using azimuth::test::three_and_a_reader;
using azimuth::test::Words;
using azimuth::test::World;

TEST_CASE("a voter that has lost its disk votes again only when it has been readmitted") {
  World world;
  three(world);
  world.write("x");
  world.run(20);
  world.kill("c3");
  world.node("c3").disk.reset();
  world.start("c3");
  REQUIRE(world.run_until([&] { return world.machine("c3").state().electorate.version > 0; }));
  CHECK(world.machine("c3").state().forgetful);
  REQUIRE(world.run_until([&] { return !world.machine("c3").state().forgetful; }));
  CHECK(world.epoch() == 2);  // in place
  CHECK(world.leader().empty() == false);
  REQUIRE(world.run_until_settled());
  CHECK(world.leader() == "a1");
  world.kill("b2");
  world.run(5000);
  CHECK(world.leader() == "a1");
}

namespace {

// By d4, which has "x" and does not vote yet, since too many have lost it.
void led_by_force(World& world) {
  REQUIRE(world.write("x"));
  world.run(300);
  world.add("d4");
  world.start("d4");
  REQUIRE(world.run_until([&] { return world.node("d4").redis.words == Words{"x"}; }));
  REQUIRE(world.machine("a1").state().electorate.voters == Words{"a1", "b2", "c3"});
  world.kill("b2");
  for (const char* id : {"a1", "c3"}) {
    world.kill_redis(id);
    world.start_redis(id);
  }
  world.run(5000);
  REQUIRE(world.leader().empty());
  REQUIRE(world.force("a1", "d4").ok());
  REQUIRE(world.run_until([&] { return world.leader() == "d4"; }));
}

}  // namespace

TEST_CASE("a voter that waits to be readmitted, by nobody, is named as the obstacle") {
  World world;
  three(world);
  world.kill("c3");
  world.node("c3").disk.reset();
  world.start("c3");
  REQUIRE(world.run_until([&] { return world.machine("c3").state().forgetful; }));
  world.kill("a1");
  world.run(10'000);
  CHECK(world.leader().empty());
  CHECK_THAT(world.machine("b2").view().why.text(), Catch::Contains("ELECT FORCE"));
}

TEST_CASE("members join one at a time, once they are in sync") {
  World world;
  three(world);
  world.write("x");
  for (const char* id : {"d4", "e5"}) {
    world.add(id);
    world.start(id);
  }
  REQUIRE(world.run_until([&] {
    return world.machine("b2").state().electorate.voters == Words{"a1", "b2", "c3", "d4", "e5"};
  }));
  REQUIRE(world.run_until_settled());
  world.run(100);  // until a1 knows that they know
  CHECK(world.epoch() == 1);
  CHECK(world.machine("a1").view().quorum_copies == 3);
  world.kill("a1");
  world.kill("d4");
  REQUIRE(world.run_until([&] { return world.leader() == "b2"; }));
}

TEST_CASE("a member that does not catch up keeps no other one from voting") {
  World world;
  three_and_a_reader(world);
  world.node("d4").redis.order_at = world.now() + 1'000'000;  // connected, and applies nothing
  REQUIRE(world.write("y"));
  world.node("d4").settings.wants_vote = true;
  world.kill("d4");
  world.start("d4");
  world.add("e5");
  world.start("e5");
  CHECK(world.run_until([&] { return world.machine("a1").state().electorate.has("e5"); }, 60'000));
}

TEST_CASE("I3: until a majority knows of a new voter a quorum does without its copy") {
  World world;
  three(world);
  world.add("d4");
  world.start("d4");
  const auto voters = [&] { return world.machine("a1").state().electorate.voters.size(); };
  world.filter = [&](const std::string& from, const std::string&, const GroupMessage&) {
    return from != "a1" || voters() < 4;
  };
  REQUIRE(world.run_until([&] { return voters() == 4; }));
  world.run(1);
  CHECK(world.machine("a1").view().quorum_copies == 2);
  CHECK(world.machine("a1").view().counted == Words{"a1", "b2", "c3"});
  world.filter = nullptr;
  world.run(400);
  REQUIRE(world.leader() == "a1");
  CHECK(world.machine("a1").view().quorum_copies == 2);
  CHECK(world.machine("a1").view().counted == Words{"a1", "b2", "c3", "d4"});
}

TEST_CASE("I3: a member that copies makes a quorum no larger, nor do two, nor is one counted") {
  World world;
  world.add("a1", true, 2);
  world.add("b2", true, 2);
  world.start("a1");
  world.start("b2");
  REQUIRE(world.run_until_settled());
  world.write("x");
  for (const char* id : {"c3", "d4"}) {
    world.add(id, true, 2);
    world.start(id);
    world.cut("a1", id);
  }
  world.run(2000);
  CHECK(world.machine("a1").view().quorum_copies == 2);
  CHECK(world.machine("a1").view().counted == Words{"a1", "b2"});
}

TEST_CASE("I3: five voters need a copy more, from when that is begun") {
  World world;
  const Words four{"a1", "b2", "c3", "d4"};
  for (const std::string& id : four) world.add(id, true, 4);
  for (const std::string& id : four) world.start(id);
  REQUIRE(world.run_until_settled());
  world.run(100);
  REQUIRE(world.machine("a1").view().quorum_copies == 2);
  world.add("e5", true, 4);
  world.start("e5");
  const auto view = [&]() -> const GroupView& { return world.machine("a1").view(); };
  REQUIRE(world.run_until([&] { return view().quorum_copies == 3; }));
  CHECK(view().electorate.voters == four);
  CHECK(view().counted == four);
  REQUIRE(world.run_until([&] { return view().counted.size() == 5; }));
  CHECK(view().quorum_copies == 3);
}

TEST_CASE("I3: the second member's copy counts at once, and its coming costs one no quorum") {
  World world;
  world.add("a1", true, 1);
  world.start("a1");
  REQUIRE(world.run_until_settled());
  CHECK(world.machine("a1").view().quorum_copies == 1);
  world.write("x");
  world.add("b2", true, 1);
  world.start("b2");
  const auto view = [&]() -> const GroupView& { return world.machine("a1").view(); };
  REQUIRE(world.run_until([&] { return view().quorum_copies == 2; }));
  CHECK(view().electorate.voters == Words{"a1"});
  CHECK(view().counted == Words{"a1", "b2"});
}

TEST_CASE("I3: a leader by force that becomes a voter has no copy that counts before all know") {
  World world;
  three(world);
  led_by_force(world);
  const auto view = [&]() -> const GroupView& { return world.machine("d4").view(); };
  const auto is_voter = [&] { return world.machine("d4").state().electorate.has("d4"); };
  REQUIRE_FALSE(is_voter());
  CHECK(view().quorum_copies == 3);
  CHECK(view().counted == Words{"a1", "b2", "c3"});
  world.filter = [&](const std::string& from, const std::string&, const GroupMessage&) {
    return from != "d4" || !is_voter();
  };
  REQUIRE(world.run_until(is_voter));
  world.run(1);
  CHECK(view().quorum_copies == 3);
  CHECK(view().counted == Words{"a1", "b2", "c3"});
  world.filter = nullptr;
  world.run(400);
  REQUIRE(world.leader() == "d4");
  CHECK(view().quorum_copies == 2);
  CHECK(view().counted == Words{"a1", "c3", "d4"});  // b2 is away
}

TEST_CASE("I3: who leads four by an older one's lease is not outvoted by that one's last change") {
  World world;
  const Words four{"a1", "b2", "c3", "d4"};
  for (const std::string& id : four) world.add(id, true, 4);
  for (const std::string& id : four) world.start(id);
  REQUIRE(world.run_until_settled());
  world.run(100);
  // Nobody but a1 knows that d4 is out.
  const auto removed = [&] { return world.machine("a1").state().electorate.removes("d4"); };
  world.filter = [&](const std::string& from, const std::string&, const GroupMessage&) {
    return from != "a1" || !removed();
  };
  world.change_members("a1", Wish::Kind::kRemove, "d4", 5);
  REQUIRE(world.run_until(removed));
  REQUIRE(world.run_until([&] { return world.leader() == "b2"; }));
  // a1 and c3 would be a majority of three.
  const auto is_near = [](const std::string& id) { return id == "b2" || id == "d4"; };
  world.filter = [&](const std::string& from, const std::string& to, const GroupMessage&) {
    return is_near(from) == is_near(to);
  };
  world.cut("b2", "c3");  // the stream, too
  world.cut("b2", "a1");
  REQUIRE(world.write("b2 and d4 have it"));
  world.run(10'000);
  CHECK(world.leader().empty());
  world.filter = nullptr;
  world.heal();
  REQUIRE(world.run_until_settled());
  CHECK(world.node("c3").redis.words == Words{"b2 and d4 have it"});
}

TEST_CASE("I3: a voter counts for as long as it cannot be spared, whatever it wants") {
  World world;
  world.add("a1", true, 2);
  world.add("b2", true, 2);
  world.add("w3", false, 2);
  for (const char* id : {"a1", "b2", "w3"}) world.start(id);
  REQUIRE(world.run_until_settled());
  REQUIRE(world.run_until([&] { return world.leader() == "a1"; }));
  REQUIRE(world.machine("a1").state().electorate.voters == Words{"a1", "b2", "w3"});
  world.kill("w3");
  world.run(3000);
  world.kill("b2");
  world.node("b2").settings.wants_vote = false;
  world.start("b2");
  const auto view = [&]() -> const GroupView& { return world.machine("a1").view(); };
  for (int i = 0; i < 300; ++i) {
    world.run(20);
    CHECK(view().counted == Words{"a1", "b2", "w3"});
    CHECK(view().quorum_copies == 2);
  }
  world.start("w3");
  REQUIRE(world.run_until([&] { return view().electorate.voters == Words{"a1", "w3"}; }));
}

TEST_CASE("I3: copies count from an offset that was asked for when all knew how many it takes") {
  World world;
  three(world);
  world.write("x");
  world.run(100);
  world.redis_rounds = false;
  world.add("d4");
  world.start("d4");
  const auto voters = [&] { return world.machine("a1").state().electorate.voters.size(); };
  REQUIRE(world.run_until([&] { return world.node("d4").redis.words == Words{"x"}; }));
  world.run(4000);
  CHECK(voters() == 3);
  world.redis_rounds = true;
  REQUIRE(world.run_until([&] { return voters() == 4; }));
}

TEST_CASE("I3: a change of voters that died with its leader does not come back") {
  World world;
  const Words four{"a1", "b2", "c3", "d4"};
  for (const std::string& id : four) world.add(id, true, 4);
  for (const std::string& id : four) world.start(id);
  REQUIRE(world.run_until_settled());
  world.add("e5", true, 4);
  world.start("e5");
  const auto voters = [&](const char* id) {
    return world.machine(id).state().electorate.voters.size();
  };
  // Only a1 and e5 hear that e5 votes.
  world.filter = [&](const std::string& from, const std::string& to, const GroupMessage&) {
    return from != "a1" || to == "e5" || voters("a1") < 5;
  };
  REQUIRE(world.run_until([&] { return voters("e5") == 5; }));
  world.kill("a1");
  world.kill("e5");
  world.filter = nullptr;
  REQUIRE(world.run_until([&] { return world.leader() == "b2"; }));
  REQUIRE(world.run_until_settled());
  world.run(6000);
  REQUIRE(world.machine("b2").view().quorum_copies == 2);
  world.cut("b2", "d4");
  REQUIRE(world.write("b2 and c3 have it"));
  world.run(20);
  world.kill("b2");
  world.kill("c3");
  world.start("a1");
  world.start("e5");
  world.run(10'000);
  CHECK(world.leader().empty());
  world.heal();
  world.start("b2");
  REQUIRE(world.run_until_settled());
  CHECK(world.node("d4").redis.words == Words{"b2 and c3 have it"});
}

TEST_CASE("I3: who does not vote is not counted, and who votes no more no longer") {
  World world;
  three(world);
  world.add("d4");
  world.node("d4").settings.wants_vote = false;
  world.start("d4");
  REQUIRE(world.run_until_settled());
  const auto view = [&]() -> const GroupView& { return world.machine("a1").view(); };
  CHECK(view().quorum_copies == 2);
  CHECK(view().counted == Words{"a1", "b2", "c3"});
  world.kill("c3");
  world.node("c3").settings.wants_vote = false;
  world.start("c3");
  // From before the electorate is changed: what it has acknowledged by then others have, too.
  REQUIRE(world.run_until([&] { return view().counted == Words{"a1", "b2"}; }));
  CHECK(view().electorate.voters == Words{"a1", "b2", "c3"});
  CHECK(view().quorum_copies == 2);
  REQUIRE(world.run_until([&] { return view().electorate.voters == Words{"a1", "b2"}; }));
  world.run(400);
  CHECK(view().quorum_copies == 2);
  CHECK(view().counted == Words{"a1", "b2"});
}

TEST_CASE("I5: a member with data of its own is not taken in") {
  World world;
  three(world);
  world.write("x");
  world.add("d4");
  world.start_redis("d4", {"precious"});
  world.start("d4");
  world.run(3000);
  CHECK(world.node("d4").redis.words == Words{"precious"});
  CHECK_THAT(world.machine("d4").view().why.text(), Catch::Contains("unknown origin"));
  world.start_redis("d4");
  REQUIRE(world.run_until_settled());
  CHECK(world.node("d4").redis.words == Words{"x"});
}

TEST_CASE("I5: voters that have all lost their data do not overwrite a member without a vote") {
  World world;
  three_and_a_reader(world);
  for (const char* id : {"a1", "b2", "c3"}) world.kill_redis(id);
  world.run(300);
  for (const char* id : {"a1", "b2", "c3"}) world.start_redis(id);
  world.run(8000);
  CHECK(world.leader().empty());
  CHECK(world.node("d4").redis.words == Words{"x"});
  CHECK_THAT(world.machine("a1").view().why.text(), Catch::Contains("AZIMUTH ELECT FORCE d4"));
  REQUIRE(world.force("a1", "d4").ok());
  REQUIRE(world.run_until([&] { return world.leader() == "d4"; }));
  REQUIRE(world.run_until_settled());
  CHECK(world.node("a1").redis.words == Words{"x"});
}

TEST_CASE("I5: nor do voters that come back with less, and who has foreign data stops nobody") {
  World world;
  three(world);
  world.add("d4");
  world.node("d4").settings.wants_vote = false;
  const bool foreign = GENERATE(false, true);
  if (foreign) world.start_redis("d4", {"f", "o", "r", "e", "i", "g", "n"});
  world.start("d4");
  REQUIRE(world.write("x"));
  REQUIRE(world.write("y"));
  world.run(1000);
  CHECK(world.node("d4").redis.words.size() == (foreign ? 7 : 2));
  const std::string replid = world.node("a1").redis.replid;
  for (const char* id : {"a1", "b2", "c3"}) world.kill_redis(id);
  world.run(20);
  for (const char* id : {"a1", "b2", "c3"}) {
    world.start_redis(id, {"x"});
    world.node(id).redis.replid = replid;  // as an RDB file keeps it
  }
  world.run(4000);
  INFO(world.machine("a1").view().why.text());
  CHECK(world.leader().empty() == !foreign);
  if (foreign) return;
  CHECK_THAT(world.machine("a1").view().why.text(), Catch::Contains("AZIMUTH ELECT FORCE d4"));
}

TEST_CASE("an operator may name a member that does not vote yet, and it becomes a voter") {
  World world;
  three(world);
  led_by_force(world);
  REQUIRE(world.run_until_settled());
  CHECK(world.node("a1").redis.words == Words{"x"});
  REQUIRE(world.run_until([&] { return world.machine("a1").state().electorate.has("d4"); }));
}

}  // namespace azimuth::membership_test
