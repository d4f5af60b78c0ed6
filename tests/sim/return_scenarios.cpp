// The seed chooses between three members, two members with a witness, and five members.
#include "tests/sim/return_scenarios.h"

#include <algorithm>
#include <map>

#include "tests/sim/absence_scenarios.h"
#include "tests/sim/disk_scenarios.h"
#include "tests/sim/scripted_client.h"

namespace azimuth::sim {
namespace {
namespace returns {

using absence::Machines;

// These limits lie around the wait of 30 s, and include the time to start and to elect.
constexpr Time kAtOnce = seconds_of(5), kStillWaits = seconds_of(28), kWaitIsOver = seconds_of(45);
constexpr Time kLongAbsence = seconds_of(80), kShortAbsence = seconds_of(20);

// --- plans ---------------------------------------------------------------------------------------

void few_async_writes(Plan& plan, Random& random) {
  absence::async_only(plan, random);
  plan.write_every = ms(250);
}

void few_writes_and_snapshots(Plan& plan, Random& random) {
  few_async_writes(plan, random);
  for (MachinePlan& machine : plan.machines) machine.redis.persistence = Persistence::kRdb;
}

void async_only_and_a_witness(Plan& plan, Random& random) {
  append_only(plan, random);
  absence::give_shape(plan, absence::Shape::kTwoAndAWitness);
  plan.has_quorum_writers = false;
}

// --- steps ---------------------------------------------------------------------------------------

// Returns as many replicas as may be away while a majority remains.
Machines some_replicas(World& world, const Stage::Cast& cast) {
  Machines replicas;
  while (replicas.size() < world.size() / 2) {
    const std::size_t machine = world.random.pick(cast.others);
    if (world.member(machine)) replicas.insert(machine);
  }
  return replicas;
}

std::vector<std::size_t> all_but(const World& world, const Machines& left_out) {
  std::vector<std::size_t> machines;
  for (std::size_t machine = 0; machine < world.size(); ++machine)
    if (!left_out.contains(machine)) machines.push_back(machine);
  return machines;
}

void save_all(World& world) {
  for (std::size_t machine = 0; machine < world.size(); ++machine)
    if (world.member(machine)) world.server(machine).save();
}

// The machines lose power, or are only cut off and keep their memory.
void take_away(Stage& stage, const Machines& machines) {
  for (const std::size_t machine : machines) {
    stage.isolate(machine);
    if (stage.world.random.chance(0.5)) absence::cut_power(stage.world, {machine});
  }
}

// Those that were away return, and the others lose power. The leader stays down, and so does one
// more of five. Each other member is back after `down`, without its files. A witness may run on.
void exchange_sides(Stage& stage, const Stage::Cast& cast, const Machines& away, Time down) {
  World& world = stage.world;
  Machines absent{cast.leader};
  for (const std::size_t machine : all_but(world, away)) {
    if (absent.size() < away.size()) absent.insert(machine);
    if (absent.contains(machine)) world.server(machine).save();
    if (!world.member(machine) && world.random.chance(0.5)) continue;
    absence::cut_power(world, {machine});
    if (!absent.contains(machine)) world.server(machine).lose_disk();
  }
  stage.set_writing(false);
  stage.pass(down);
  for (const std::size_t machine : away) stage.isolate(machine, false);
  absence::start_without(stage, absent);
}

// --- the last leader returns ---------------------------------------------------------------------

// The replicas that stay away are not awaited, and no acknowledged write is lost. They return just
// before the election, when it has a winner, or after that has taken writes.
void leader_is_back(Stage& stage) {
  World& world = stage.world;
  const auto cast = absence::settled_cast(stage);
  if (!cast) return;
  const std::uint64_t epoch = world.epoch_at(cast->leader);
  const Machines absent = some_replicas(world, *cast);
  world.checker.expect_files_to_count();
  take_away(stage, absent);
  world.node(cast->leader).lose_power();
  world.server(cast->leader).kill();
  Machines spared = absent;
  spared.insert(cast->leader);
  absence::cut_power(world, all_but(world, spared));
  absence::start_without(stage, absent);
  for (const std::size_t machine : absent) world.start(machine);
  const auto has_winner = [&] {
    return std::ranges::any_of(all_but(world, absent),
                               [&](std::size_t each) { return world.epoch_at(each) > epoch; });
  };
  switch (world.plan.seed / 3 % 3) {
    case 0:
      absence::expect_to_go_on(stage, kAtOnce);
      break;
    case 1:
      if (!stage.wait_for(kAtOnce, has_winner, us(200))) absence::fail_as_stuck(world);
      break;
    default:
      stage.wait_for(world.random.between(0, seconds_of(2)), has_winner, us(200));
  }
  absence::let_all_return(stage);
  world.checker.stop_expecting();
}

// With `appendfsync everysec`, an absent replica may alone hold the last `quorum` writes.
void leader_is_back_without_its_last_second(Stage& stage) {
  World& world = stage.world;
  const auto cast = absence::settled_cast(stage);
  if (!cast) return;
  const Machines absent = some_replicas(world, *cast);
  take_away(stage, absent);
  absence::cut_power(world, all_but(world, absent));
  absence::lose_unsynced(world, all_but(world, absent));
  absence::start_without(stage, absent);
  absence::expect_to_wait(stage, kWaitIsOver);
  absence::let_all_return(stage);
}

void expect_half_a_minute(Stage& stage) {
  absence::expect_to_wait(stage, kStillWaits);
  absence::expect_to_go_on(stage, kWaitIsOver - kStillWaits);
  absence::let_all_return(stage);
}

// A snapshot may be of any age, so the absent are awaited. But no member is stale, since all were
// in sync.
void leader_is_back_with_a_snapshot(Stage& stage) {
  World& world = stage.world;
  const auto cast = absence::settled_cast(stage);
  if (!cast) return;
  save_all(world);
  stage.pass(kLongAbsence);
  absence::cut_all_power(world, *cast);
  absence::start_without(stage, some_replicas(world, *cast));
  expect_half_a_minute(stage);
}

// The leader's AOF is a copy from before its own epoch.
void leader_is_back_with_an_earlier_epoch(Stage& stage) {
  World& world = stage.world;
  const auto before = absence::settled_cast(stage);
  if (!before) return;
  const std::size_t next = *some_replicas(world, *before).begin();
  const RedisDisk copy = world.server(next).disk();
  world.node(before->leader).switch_over(world.node(next).setup().id);
  expect_staged(world, stage.other_leads(before->leader), "a switchover");
  const auto cast = absence::settled_cast(stage);
  if (!cast) return;
  absence::cut_all_power(world, *cast);
  world.server(cast->leader).set_disk(copy);
  absence::start_without(stage, some_replicas(world, *cast));
  expect_half_a_minute(stage);
}

// Each member that returns has a synced AOF of the last epoch, but from a volume snapshot. Only the
// voters' records show that `quorum` writes came later. The leader's data_dir may be as old.
void leader_is_back_with_an_old_copy(Stage& stage) {
  World& world = stage.world;
  const auto cast = absence::settled_cast(stage);
  if (!cast) return;
  const Machines absent = some_replicas(world, *cast);
  std::map<std::size_t, Faults::Image> images;
  for (const std::size_t machine : all_but(world, absent))
    if (world.member(machine)) images[machine] = stage.faults.image_of(machine);
  stage.pass(seconds_of(10));
  absence::cut_all_power(world, *cast);
  for (const auto& [machine, image] : images) world.server(machine).set_disk(image.redis);
  if (world.random.chance(0.5)) {
    world.node(cast->leader).set_files(images.at(cast->leader).node);
    world.checker.on_disk_put_back(cast->leader);
  }
  absence::start_without(stage, absent);
  absence::expect_to_wait(stage, kWaitIsOver);
  absence::let_all_return(stage);
}

// The witness runs on, and has heard that the leader's AOF had much more. That holds however long
// the cluster has been idle since.
void witness_knows_of_an_old_copy(Stage& stage) {
  World& world = stage.world;
  const auto cast = absence::settled_cast(stage);
  if (!cast) return;
  const RedisDisk copy = world.server(cast->leader).disk();
  stage.pass(seconds_of(10));
  stage.set_writing(false);
  stage.pass(seconds_of(world.random.chance(0.5) ? 0 : 20));
  absence::cut_power(world, {cast->leader, cast->others[0]});
  stage.set_writing(true);
  world.server(cast->leader).set_disk(copy);
  absence::start_without(stage, {cast->others[0]});
  expect_half_a_minute(stage);
}

// --- a replica returns ---------------------------------------------------------------------------

// The stale judge objects if a replica wins that has missed over a minute of writes.
void replica_was_long_away(Stage& stage) {
  const auto cast = absence::settled_cast(stage);
  if (!cast) return;
  save_all(stage.world);
  const Machines away = some_replicas(stage.world, *cast);
  take_away(stage, away);
  stage.pass(kLongAbsence);
  exchange_sides(stage, *cast, away, 0);
  absence::expect_to_wait(stage, kWaitIsOver);
  absence::let_all_return(stage);
}

// The replica has missed no write, however long it was away.
void replica_of_an_idle_cluster_was_away(Stage& stage) {
  const auto cast = absence::settled_cast(stage);
  if (!cast) return;
  stage.set_writing(false);
  stage.pass(seconds_of(3));
  const Machines away = some_replicas(stage.world, *cast);
  take_away(stage, away);
  stage.pass(kLongAbsence);
  exchange_sides(stage, *cast, away, 0);
  absence::expect_to_go_on(stage, kWaitIsOver);
  absence::let_all_return(stage);
}

// The time since the primary died does not count.
void replica_returns_long_after_the_failure(Stage& stage) {
  const auto cast = absence::settled_cast(stage);
  if (!cast) return;
  const Machines away = some_replicas(stage.world, *cast);
  take_away(stage, away);
  stage.pass(kShortAbsence);
  exchange_sides(stage, *cast, away, kLongAbsence);
  absence::expect_to_go_on(stage, kWaitIsOver);
  absence::let_all_return(stage);
}

std::vector<Scenario> list() {
  return {
      {"leader_is_back", 5, absence::async_only, leader_is_back},
      {"leader_is_back_with_synced_writes", 5, absence::always, leader_is_back},
      {"leader_is_back_without_its_last_second", 5, absence::everysec,
       leader_is_back_without_its_last_second},
      {"leader_is_back_with_a_snapshot", 5, few_writes_and_snapshots,
       leader_is_back_with_a_snapshot},
      {"leader_is_back_with_an_earlier_epoch", 5, few_async_writes,
       leader_is_back_with_an_earlier_epoch},
      {"leader_is_back_with_an_old_copy", 5, absence::always, leader_is_back_with_an_old_copy},
      {"witness_knows_of_an_old_copy", 3, async_only_and_a_witness, witness_knows_of_an_old_copy},
      {"replica_was_long_away", 5, few_async_writes, replica_was_long_away},
      {"replica_with_snapshots_was_long_away", 5, few_writes_and_snapshots, replica_was_long_away},
      {"replica_of_an_idle_cluster_was_away", 5, few_async_writes,
       replica_of_an_idle_cluster_was_away},
      {"replica_returns_long_after_the_failure", 5, few_async_writes,
       replica_returns_long_after_the_failure},
  };
}

}  // namespace returns
}  // namespace

std::vector<Scenario> return_scenarios() { return returns::list(); }

}  // namespace azimuth::sim
