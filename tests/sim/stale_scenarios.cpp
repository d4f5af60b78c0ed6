// Each scenario has two members and a witness, and ends with the loss of the primary's machine.
#include "tests/sim/stale_scenarios.h"

#include <array>
#include <string>

#include "tests/sim/absence_scenarios.h"
#include "tests/sim/disk_scenarios.h"
#include "tests/sim/scripted_client.h"

namespace azimuth::sim {
namespace {
namespace stale {

// Longer than any wait that ends by itself.
constexpr Time kWaitsHaveEnded = seconds_of(45);
// A node saves what it knows about stale data within this time.
constexpr Time kSavedWithin = seconds_of(6);

void async_on_any_disks(Plan& plan, Random& random) {
  append_only(plan, random);
  absence::give_shape(plan, absence::Shape::kTwoAndAWitness);
  plan.has_quorum_writers = false;
  constexpr std::array kDisks{Persistence::kNone, Persistence::kRdb, Persistence::kAof};
  for (MachinePlan& machine : plan.machines) machine.redis.persistence = kDisks[plan.seed % 3];
}

void quorum_on_synced_disks(Plan& plan, Random& random) {
  always_synced(plan, random);
  absence::give_shape(plan, absence::Shape::kTwoAndAWitness);
}

// The replica is cut off, or loses power if it has a file.
void take_replica_away(Stage& stage, std::size_t replica) {
  World& world = stage.world;
  stage.set_writing(false);
  stage.pass(seconds_of(2));
  stage.isolate(replica);
  if (world.plan.machines[replica].redis.persistence != Persistence::kNone &&
      world.random.chance(0.5)) {
    world.server(replica).save();
    absence::cut_power(world, {replica});
  }
  stage.pass(seconds_of(2));
}

void write_every_ten_seconds(Stage& stage, std::size_t leader, int writes) {
  for (int i = 0; i < writes; ++i) {
    if (i != 0) stage.pass(seconds_of(10));
    stage.world.writers.write(leader, false, 100);
  }
  stage.pass(seconds_of(1));
}

// The witness may restart too.
void swap_primary_for_replica(Stage& stage, const Stage::Cast& cast) {
  World& world = stage.world;
  stage.set_writing(false);
  if (world.random.chance(0.5)) {
    stage.pass(kSavedWithin);
    world.node(cast.others[1]).lose_power();
  }
  absence::cut_power(world, {cast.leader});
  stage.isolate(cast.others[0], false);
  absence::start_without(stage, {cast.leader});
}

void expect_reason(Stage& stage, const Stage::Cast& cast, const std::string& reason) {
  const std::string why = stage.world.node(cast.others[0]).view().why.text();
  if (stage.going() && why.find(reason) == std::string::npos)
    stage.world.fail(cast.others[0], "advice", "does not say that it lacks " + reason + ": " + why);
}

// The primary takes two runs of writes, neither of which lasts a minute. Its node may restart in
// between.
void long_absent_replica_returns(Stage& stage) {
  World& world = stage.world;
  const auto cast = absence::settled_cast(stage);
  if (!cast) return;
  take_replica_away(stage, cast->others[0]);
  write_every_ten_seconds(stage, cast->leader, 5);
  if (world.random.chance(0.5)) {
    world.node(cast->leader).crash(Node::Crash::kProcess);
    world.start(cast->leader);
    stage.pass(seconds_of(8));
  }
  write_every_ten_seconds(stage, cast->leader, 4);
  swap_primary_for_replica(stage, *cast);
  absence::expect_to_wait(stage, kWaitsHaveEnded);
  expect_reason(stage, *cast, "over a minute of writes");
  absence::let_all_return(stage);
}

// Pings move the offset for over a minute, but clients write only at the start.
void replica_of_idle_primary_returns(Stage& stage) {
  const auto cast = absence::settled_cast(stage);
  if (!cast) return;
  take_replica_away(stage, cast->others[0]);
  write_every_ten_seconds(stage, cast->leader, 2);
  stage.pass(seconds_of(75));
  swap_primary_for_replica(stage, *cast);
  absence::expect_to_go_on(stage, kWaitsHaveEnded);
  absence::let_all_return(stage);
}

// The replica is rebuilt from a snapshot of its volume. Its own records call that AOF complete.
void old_volume_returns(Stage& stage) {
  World& world = stage.world;
  const auto cast = absence::settled_cast(stage);
  if (!cast) return;
  const Faults::Image older = stage.faults.image_of(cast->others[0]);
  const std::uint64_t before = world.checker.quorum_acked();
  stage.pass(seconds_of(1));
  world.writers.write(cast->leader, true, 100);
  stage.pass(seconds_of(1));
  expect_staged(world, world.checker.quorum_acked() > before, "a `quorum` write is acknowledged");
  stage.faults.put_back_disk(cast->others[0], older, seconds_of(200));
  swap_primary_for_replica(stage, *cast);
  absence::expect_to_wait(stage, kWaitsHaveEnded);
  expect_reason(stage, *cast, "writes that a quorum has confirmed");
  absence::let_all_return(stage);
}

}  // namespace stale
}  // namespace

std::vector<Scenario> stale_scenarios() {
  using namespace stale;
  return {
      {"long_absent_replica_returns", 3, async_on_any_disks, long_absent_replica_returns},
      {"replica_of_idle_primary_returns", 3, async_on_any_disks, replica_of_idle_primary_returns},
      {"old_volume_returns", 3, quorum_on_synced_disks, old_volume_returns},
  };
}

}  // namespace azimuth::sim
