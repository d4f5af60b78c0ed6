// From whom a replica takes the stream: its part, by what it is told and what it tells.
#include <optional>
#include <string>

#include "leadership_world.h"
#include "tests/catch.h"

namespace azimuth::sources_test {

using namespace azimuth::test;

namespace {

// What `id` tells its leader next.
Grant next_grant(World& world, const std::string& id) {
  std::optional<Grant> seen;
  world.filter = [&](const std::string& from, const std::string&, const GroupMessage& message) {
    if (const auto* grant = std::get_if<Grant>(&message); grant && from == id) seen = *grant;
    return true;
  };
  world.run(100);  // what is on its way says what was
  seen.reset();
  REQUIRE(world.run_until([&] { return seen.has_value(); }));
  world.filter = nullptr;
  return *seen;
}

// A Renew of a1's present life, as b2 gets it; with an order about its source.
Renew ordered(World& world, std::uint64_t version, const std::string& source) {
  std::optional<Renew> seen;
  world.filter = [&](const std::string&, const std::string& to, const GroupMessage& message) {
    if (const auto* renew = std::get_if<Renew>(&message); renew && to == "b2") seen = *renew;
    return true;
  };
  REQUIRE(world.run_until([&] { return seen.has_value(); }));
  world.filter = nullptr;
  seen->source_version = version;
  seen->source = source;
  return *seen;
}

void restart(World& world, const std::string& id) {
  world.kill(id);
  world.start(id);
  REQUIRE(world.run_until_settled());
}

}  // namespace

TEST_CASE("a copy that broke off is none on its way; who waits says so, and what broke is told") {
  World world;
  three(world);
  test::FakeRedis& redis = world.node("b2").redis;
  Grant grant = next_grant(world, "b2");
  CHECK_FALSE(grant.copying);
  CHECK_FALSE(grant.waits);
  CHECK(grant.copies_broken == 0);
  redis.loading = redis.copying = true;
  CHECK(next_grant(world, "b2").copying);
  redis.copying = false;  // and its data set is gone
  redis.waits = true;
  redis.copies_broken = 4;
  grant = next_grant(world, "b2");
  CHECK_FALSE(grant.copying);
  CHECK(grant.waits);
  CHECK(grant.copies_broken == 4);
}

TEST_CASE("an order is obeyed, and an older one of the same life is not") {
  World world;
  three(world);
  world.inject("b2", "a1", ordered(world, 7, "c3"));
  CHECK(world.machine("b2").view().source == "c3");
  world.inject("b2", "a1", ordered(world, 6, "d4"));
  CHECK(world.machine("b2").view().source == "c3");
  world.inject("b2", "a1", ordered(world, 8, ""));
  CHECK(world.machine("b2").view().source.empty());
}

TEST_CASE(
    "a late word of a life that was never heard does not silence the living leader for long") {
  World world;
  three(world);
  restart(world, "a1");
  Renew stranger = ordered(world, 7, "c3");
  stranger.boot += 1000;
  world.inject("b2", "a1", stranger);
  world.run(6000);
  world.inject("b2", "a1", ordered(world, 1, "c3"));
  CHECK(world.machine("b2").view().source == "c3");
  world.inject("b2", "a1", ordered(world, 2, ""));
  CHECK(world.machine("b2").view().source.empty());
}

TEST_CASE("what a former life of the leader had ordered is void, however late it comes") {
  World world;
  three(world);
  const std::uint64_t epoch = world.epoch();
  std::vector<Renew> late;
  for (int life = 0; life < 3; ++life) {
    late.push_back(ordered(world, 7, "c3"));
    restart(world, "a1");
    REQUIRE(world.epoch() == epoch);
  }
  for (const Renew& renew : late) {
    world.inject("b2", "a1", renew);
    CHECK(world.machine("b2").view().source.empty());
  }
  // Its present life's first order has a low number.
  world.inject("b2", "a1", ordered(world, 1, "c3"));
  CHECK(world.machine("b2").view().source == "c3");
  world.inject("b2", "a1", late.back());
  restart(world, "a1");
  // The tree goes on as it is.
  CHECK(world.machine("b2").view().source == "c3");
}

}  // namespace azimuth::sources_test
