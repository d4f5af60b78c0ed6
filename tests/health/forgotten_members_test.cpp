// Tests how old names make room in the list of removed nodes, and that those nodes stay out.
#include <algorithm>
#include <format>
#include <string>

#include "member_changes.h"
#include "tests/catch.h"

namespace azimuth::forgotten_members_test {

using azimuth::test::change;
using azimuth::test::Words;
using azimuth::test::World;

namespace {

constexpr auto kRemove = Wish::Kind::kRemove;
constexpr auto kAdd = Wish::Kind::kAdd;
constexpr int kLongNamesMax = kRemovedBytesMax / kNameBytesMax;

// Later names sort before earlier ones, so the order of the list says nothing about age.
std::string long_name(int number) {
  return std::format("{:m<{}}", std::format("z{}", 999 - number), kNameBytesMax);
}

const policy::Core& core_of(World& world, const std::string& id) {
  return world.machine(id).core();
}

void join(World& world, const std::string& id, bool votes, const std::string& region = {}) {
  LeadershipSettings& settings = world.add(id).settings;
  settings.wants_vote = votes;
  settings.region = region;
  world.start(id);
  REQUIRE(world.run_until([&] { return core_of(world, id).in_sync(); }));
  REQUIRE(world.run_until([&] { return core_of(world, id).votes() == votes; }));
}

// Lets members with long names join, and removes them. kLongNamesMax of them fill the list.
void retire(World& world, int first, int count, bool stops = true) {
  for (int i = first; i < first + count; ++i) {
    join(world, long_name(i), false);
    REQUIRE(change(world, world.leader(), kRemove, long_name(i)).accepted);
    if (stops) world.leave(long_name(i));
    world.run(10);
  }
}

// Runs the world, and checks that the node `id` gets neither a vote nor an order to replicate.
void check_stays_out(World& world, const std::string& id) {
  const Words held = world.node(id).redis.words;
  const auto takes_part = [&] {
    const std::string leader = world.leader();
    return world.node(id).redis.order.kind == OrderKind::kFollow ||
           (!leader.empty() && core_of(world, leader).state.electorate.has(id));
  };
  CHECK_FALSE(world.run_until(takes_part, 4000));
  CHECK(world.machine(id).view().removed);
  CHECK(world.node(id).redis.words == held);
}

}  // namespace

TEST_CASE("the record of removed nodes keeps the later entry, and drops the oldest") {
  std::vector<Removal> record;
  CHECK(note_removal(record, {"b", 2, 7, true}));
  CHECK_FALSE(note_removal(record, {"b", 2, 7, true}));
  CHECK_FALSE(note_removal(record, {"b", 1, 9, false}));
  CHECK(removal_of(record, "b").is_forgotten);
  CHECK_FALSE(removal_of(record, "a").is_forgotten);
  for (std::uint64_t i = 1; i < kRemovalsMax; ++i)
    REQUIRE(note_removal(record, {long_name(static_cast<int>(i)), 3, i, i % 2 == 0}));
  CHECK_FALSE(note_removal(record, {"a", 1, 1, true}));
  CHECK(note_removal(record, {"a", 4, 1, true}));
  CHECK(record.size() == kRemovalsMax);
  CHECK_FALSE(removal_of(record, "b").is_forgotten);

  const MembersState members{.removals = record};
  CHECK(encode(members).size() < kGroupStateFileBytesMax / 2);
  CHECK(decode_members(encode(members)) == members);
}

TEST_CASE("the oldest name that is not running makes room, also at a leader that joined later") {
  World world;
  test::three(world);
  retire(world, 0, 1, false);
  retire(world, 1, kLongNamesMax - 1);
  join(world, "d4", true);
  world.run(500);
  REQUIRE(world.switch_over("a1", "d4").ok());
  REQUIRE(world.run_until([&] { return world.leader() == "d4"; }));
  retire(world, kLongNamesMax, 1);
  for (int i = 0; i <= kLongNamesMax; ++i) {
    CHECK(core_of(world, "d4").is_out(long_name(i)));
    CHECK(core_of(world, "d4").is_forgotten(long_name(i)) == (i == 1));
  }
  CHECK_FALSE(core_of(world, "d4").peers.contains(long_name(1)));
  CHECK(change(world, "b2", kRemove, long_name(1)).standing == WishStanding::kAlready);
}

TEST_CASE("a removal succeeds even if all removed nodes are running") {
  World world;
  test::three(world);
  retire(world, 0, kLongNamesMax + 1, false);
  const Electorate before = core_of(world, "a1").state.electorate;
  REQUIRE(core_of(world, "a1").is_forgotten(long_name(0)));
  check_stays_out(world, long_name(0));
  CHECK(core_of(world, "a1").state.electorate == before);
}

TEST_CASE("a forgotten voter stays out with its data until an operator adds it") {
  World world;
  test::three(world);
  join(world, "d4", true);
  REQUIRE(world.write("old"));
  world.run(100);
  const bool was_told = GENERATE(false, true);
  if (!was_told) world.leave("d4");
  REQUIRE(change(world, "a1", kRemove, "d4").accepted);
  world.run(300);
  if (was_told) world.leave("d4");
  retire(world, 0, kLongNamesMax);
  REQUIRE(core_of(world, "a1").is_forgotten("d4"));
  REQUIRE(world.write("new"));

  SECTION("with its old disk") {}
  SECTION("with an empty disk") {
    world.node("d4").disk.reset();
    world.start_redis("d4");
  }
  SECTION("when every member of its time has been replaced") {
    for (const auto& [old, next] : {std::pair("a1", "e5"), {"b2", "f6"}, {"c3", "g7"}}) {
      join(world, next, true);
      REQUIRE(change(world, next, kRemove, old).accepted);
      world.leave(old);
    }
    for (const char* id : {"e5", "f6", "g7"}) world.kill(id);
    for (const char* id : {"e5", "f6", "g7"}) world.start(id);
  }
  world.node("d4").redis.order = {};
  world.start("d4");
  check_stays_out(world, "d4");
  REQUIRE(change(world, world.leader(), kAdd, "d4").accepted);
  CHECK(world.run_until([&] { return core_of(world, "d4").votes(); }));
  CHECK(world.node("d4").redis.words == Words{"old", "new"});
}

TEST_CASE("a forgotten name that an operator has added may join under any leader") {
  World world;
  test::three(world);
  retire(world, 0, kLongNamesMax + 1);
  world.kill("c3");
  REQUIRE(core_of(world, "b2").is_forgotten(long_name(0)));
  REQUIRE(change(world, "b2", kAdd, long_name(0)).accepted);
  world.start("c3");
  REQUIRE(world.run_until([&] { return world.switch_over("a1", "c3").ok(); }));
  REQUIRE(world.run_until([&] { return world.leader() == "c3"; }));
  world.start(long_name(0));
  CHECK(world.run_until([&] { return core_of(world, long_name(0)).in_sync(); }));
}

TEST_CASE("a new leader that has missed an addition and one datagram does not undo it") {
  World world;
  test::three(world);
  retire(world, 0, kLongNamesMax + 1);
  const std::string id = long_name(0);
  world.kill("c3");
  REQUIRE(change(world, "a1", kAdd, id).accepted);
  world.start(id);
  REQUIRE(world.run_until([&] { return core_of(world, id).in_sync(); }));
  world.filter = [](const std::string&, const std::string& to, const GroupMessage& message) {
    return to != "c3" || !std::holds_alternative<Removals>(message);
  };
  world.start("c3");
  REQUIRE(world.run_until([&] { return world.switch_over("a1", "c3").ok(); }));
  REQUIRE(world.run_until([&] { return world.leader() == "c3"; }));
  world.run(300);
  REQUIRE(core_of(world, "c3").returned.contains(id));
  world.filter = {};
  world.run(3000);
  CHECK_FALSE(core_of(world, "c3").is_out(id));
  CHECK(core_of(world, id).in_sync());
}

TEST_CASE("I5: a forgotten voter does not win against members that have lost their data") {
  World world;
  test::three(world);
  join(world, "d4", true);
  REQUIRE(world.write("old"));
  world.run(100);
  world.leave("d4");
  REQUIRE(change(world, "a1", kRemove, "d4").accepted);
  retire(world, 0, kLongNamesMax);
  world.forgive();
  for (const char* id : {"a1", "b2", "c3"}) world.kill_redis(id);
  world.run(2000);
  world.start("d4");
  world.run(3000);
  CHECK_FALSE(world.force("a1", "d4").ok());
  for (const char* id : {"a1", "b2", "c3"}) world.start_redis(id);
  REQUIRE(world.run_until([&] { return !world.leader().empty(); }, 60'000));
  check_stays_out(world, "d4");
  CHECK(world.node("d4").redis.words == Words{"old"});
  CHECK(world.node("a1").redis.words.empty());
}

TEST_CASE("a full list refuses no region move") {
  World world;
  test::three(world);
  join(world, "f1", false, "far");
  retire(world, 0, kLongNamesMax);
  CHECK(change(world, "a1", Wish::Kind::kMoveToFewer, "far").accepted);
  CHECK(core_of(world, "a1").is_forgotten(long_name(0)));
  CHECK(world.run_until([&] { return world.leader() == "f1"; }, 30'000));
}

TEST_CASE("a full list refuses no recovery, and the lost majority stays out once it is forgotten") {
  World world;
  test::three(world);
  join(world, "f1", false, "far");
  retire(world, 0, kLongNamesMax);
  REQUIRE(world.write("old"));
  world.run(300);
  const Words lost{"a1", "b2", "c3"};
  for (const std::string& id : lost) world.kill(id);
  world.run(3000);
  const WishResult result = change(world, "f1", Wish::Kind::kLoseConfirmed, "a1 b2 c3");
  INFO(result.text);
  REQUIRE(result.accepted);
  REQUIRE(world.write("new"));
  for (const std::string& id : lost) REQUIRE(change(world, "f1", kRemove, id).accepted);
  retire(world, kLongNamesMax, kLongNamesMax);
  for (const std::string& id : lost) REQUIRE(core_of(world, "f1").is_forgotten(id));

  // The lost voters are a majority by their own files, and lead until they hear of the survivors.
  world.checks_leases = false;
  for (const std::string& id : lost) {
    world.node(id).redis.order = {};
    world.start(id);
  }
  const auto is_told = [&](const std::string& id) { return world.machine(id).view().removed; };
  REQUIRE(world.run_until([&] { return std::ranges::all_of(lost, is_told); }));
  for (const std::string& id : lost) {
    check_stays_out(world, id);
    CHECK(world.node(id).redis.words == Words{"old"});
  }
  CHECK(world.leader() == "f1");
  CHECK(world.node("f1").redis.words == Words{"old", "new"});
}

TEST_CASE("a forgotten node keeps a vote that a leader without the record has given it") {
  World world;
  test::three(world);
  retire(world, 0, kLongNamesMax + 1);
  // Release 0.6.0 neither reads nor receives the record.
  world.filter = [](const std::string&, const std::string& to, const GroupMessage& message) {
    return to != "a1" || !std::holds_alternative<Removals>(message);
  };
  world.kill("a1");
  world.node("a1").disk->members.removals.clear();
  world.start("a1");
  const std::string id = long_name(0);
  world.node(id).settings.wants_vote = true;
  world.start(id);
  REQUIRE(world.run_until([&] { return core_of(world, "b2").state.electorate.has(id); }));
  REQUIRE(world.run_until([&] { return world.switch_over("a1", "b2").ok(); }));
  world.run(3000);
  CHECK(world.leader() == "b2");
  CHECK(core_of(world, id).votes());
  CHECK_FALSE(removal_of(core_of(world, "b2").state.members.removals, id).is_forgotten);
}

}  // namespace azimuth::forgotten_members_test
