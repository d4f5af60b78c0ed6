// Each scenario ends all machines, and starts only a majority again. The seed chooses between three
// members, two members with a witness, and five members. Nobody writes during the long waits.
#include "tests/sim/absence_scenarios.h"

#include <algorithm>
#include <string>

#include "tests/sim/disk_scenarios.h"
#include "tests/sim/scripted_client.h"

namespace azimuth::sim {
namespace absence {

// An election waits for absent voters not at all, for 30 s, or without a limit. The first two of
// these times add some seconds to start and to elect.
constexpr Time kNoWaitEnds = seconds_of(8), kWaitEnds = seconds_of(45);
constexpr Time kAlmostTheWait = seconds_of(28), kLongAfterTheWait = seconds_of(75);

// --- plans ---------------------------------------------------------------------------------------

void give_shape(Plan& plan, Shape shape) {
  plan.sessions = 1;
  if (shape != Shape::kFive) plan.machines.resize(3);
  if (shape == Shape::kTwoAndAWitness) plan.machines.back().node.member = false;
  const auto members =
      std::ranges::count_if(plan.machines, [](const MachinePlan& one) { return one.node.member; });
  for (MachinePlan& machine : plan.machines) {
    machine.node.bootstrap_expect = static_cast<std::uint32_t>(members);
    machine.node.zone = machine.node.id;  // so that each replica copies from the primary
  }
}

void everysec(Plan& plan, Random& random) {
  append_only(plan, random);
  give_shape(plan, static_cast<Shape>(plan.seed % 3));
}

void always(Plan& plan, Random& random) {
  always_synced(plan, random);
  give_shape(plan, static_cast<Shape>(plan.seed % 3));
}

void everysec_or_snapshots(Plan& plan, Random& random) {
  everysec(plan, random);
  if (plan.seed % 2 == 0) return;
  for (MachinePlan& machine : plan.machines) machine.redis.persistence = Persistence::kRdb;
}

void async_only(Plan& plan, Random& random) {
  everysec(plan, random);
  plan.has_quorum_writers = false;
}

void async_only_without_disks(Plan& plan, Random& random) {
  async_only(plan, random);
  for (MachinePlan& machine : plan.machines) machine.redis.persistence = Persistence::kNone;
}

void async_only_and_a_witness(Plan& plan, Random& random) {
  append_only(plan, random);
  give_shape(plan, Shape::kTwoAndAWitness);
  plan.has_quorum_writers = false;
}

void snapshots_and_a_witness(Plan& plan, Random& random) {
  async_only_and_a_witness(plan, random);
  for (MachinePlan& machine : plan.machines) machine.redis.persistence = Persistence::kRdb;
}

// --- steps ---------------------------------------------------------------------------------------

std::optional<Stage::Cast> settled_cast(Stage& stage) {
  World& world = stage.world;
  const auto all_vote = [&] {
    return world.node(0).view().electorate.voters.size() == world.size();
  };
  expect_staged(world, stage.wait_for(seconds_of(20), all_vote), "all machines vote");
  stage.pass(seconds_of(2) + world.random.between(0, seconds_of(1)));
  std::optional<Stage::Cast> cast = stage.cast();
  expect_staged(world, cast.has_value(), "the cluster is whole");
  return cast;
}

Machines draw_absent(World& world, const Stage::Cast& cast) {
  const std::size_t other = world.random.pick(cast.others);
  Machines absent{world.member(other) && world.random.chance(0.5) ? other : cast.leader};
  if (world.size() == 5) absent.insert(world.random.below(5));
  return absent;
}

void cut_power(World& world, const std::vector<std::size_t>& machines) {
  for (const std::size_t machine : machines) {
    world.node(machine).lose_power();
    world.server(machine).lose_power();
  }
}

void cut_all_power(World& world, const Stage::Cast& cast) {
  world.node(cast.leader).lose_power();
  world.server(cast.leader).kill();
  cut_power(world, cast.others);
}

void lose_unsynced(World& world, const std::vector<std::size_t>& machines) {
  for (const std::size_t machine : machines)
    world.server(machine).set_disk(world.server(machine).disk());
}

void start_without(Stage& stage, const Machines& absent) {
  stage.set_writing(false);
  for (std::size_t machine = 0; machine < stage.world.size(); ++machine) {
    stage.pass(stage.world.random.between(0, ms(200)));
    if (!absent.contains(machine)) stage.world.start(machine);
  }
}

bool elects_within(Stage& stage, Time within) {
  const Checker& checker = stage.world.checker;
  const std::uint64_t before = checker.elections();
  return stage.wait_for(within, [&] { return checker.elections() > before; });
}

void fail_as_stuck(World& world) {
  if (world.going()) world.fail(0, "liveness", "needs an operator: " + world.why_not_whole(false));
}

void expect_to_go_on(Stage& stage, Time within) {
  if (!elects_within(stage, within)) return fail_as_stuck(stage.world);
  stage.set_writing(true);
  stage.pass(stage.world.random.between(0, seconds_of(2)));
}

void expect_to_wait(Stage& stage, Time how_long) {
  if (elects_within(stage, how_long))
    stage.world.fail(0, "haste", "goes on without a member that it must wait for");
}

void let_all_return(Stage& stage) {
  stage.faults.heal();
  stage.set_writing(true);
  if (!stage.wait_for(seconds_of(20), [&] { return stage.world.whole(); }))
    fail_as_stuck(stage.world);
}

// Returns at the very moment at which the write is acknowledged, or false after `within`.
bool write_with_quorum(World& world, std::size_t machine, Time within) {
  const std::uint64_t before = world.checker.quorum_acked();
  const auto is_acked = [&] { return world.checker.quorum_acked() > before; };
  world.writers.write(machine, true, 100);
  return world.wait_for(within, is_acked, us(50));
}

// --- scenarios -----------------------------------------------------------------------------------

// A cluster without `quorum` writes waits for 30 s, unless its leader is back with an AOF. The
// absent members return around the end of the wait, when a winner has just been chosen, or after it
// has taken writes.
void goes_on_by_itself(Stage& stage, bool has_aofs) {
  World& world = stage.world;
  const auto cast = settled_cast(stage);
  if (!cast) return;
  const std::uint64_t epoch = world.epoch_at(cast->leader);
  const Machines absent = draw_absent(world, *cast);
  cut_all_power(world, *cast);
  start_without(stage, absent);
  const bool waits = !has_aofs || absent.contains(cast->leader);
  if (waits) expect_to_wait(stage, kAlmostTheWait);
  // A machine that already runs can take part as soon as it is connected.
  for (const std::size_t machine : absent) {
    stage.isolate(machine);
    if (world.random.chance(0.5)) world.start(machine);
  }
  const auto has_winner = [&] {
    for (std::size_t machine = 0; machine < world.size(); ++machine)
      if (world.epoch_at(machine) > epoch) return true;
    return false;
  };
  const Time rest = waits ? kWaitEnds - kAlmostTheWait : kNoWaitEnds;
  switch (world.random.below(3)) {
    case 0:
      stage.wait_for(world.random.between(0, seconds_of(6)), has_winner, us(200));
      break;
    case 1:
      if (!stage.wait_for(rest, has_winner, us(200))) fail_as_stuck(world);
      break;
    default:
      expect_to_go_on(stage, rest);
  }
  let_all_return(stage);
}

void async_cluster_goes_on(Stage& stage) { goes_on_by_itself(stage, true); }
void cache_goes_on(Stage& stage) { goes_on_by_itself(stage, false); }

// The power fails just before or after the cluster's first `quorum` write is acknowledged, while
// some voters may still be saving that there is one. Usually only the leader keeps the write. It
// stays down, or is merely cut off, for over a minute.
void first_quorum_write_is_the_last(Stage& stage) {
  World& world = stage.world;
  Random& random = world.random;
  const auto cast = settled_cast(stage);
  if (!cast) return;
  const Time slowest = random.chance(0.7) ? ms(200) : 0;
  for (std::size_t machine = 0; machine < world.size(); ++machine)
    world.node(machine).disk().sync_takes = random.between(0, slowest);
  const std::size_t origin = random.below(world.size());
  if (random.chance(0.3)) {
    write_with_quorum(world, origin, random.between(0, 2 * slowest + ms(5)));
  } else if (write_with_quorum(world, origin, seconds_of(3))) {
    stage.pass(random.mostly_little(us(1), ms(20)));
  } else if (stage.going()) {
    return world.fail(origin, "liveness", "the first `quorum` write is not acknowledged");
  }
  if (random.chance(0.5)) {
    cut_all_power(world, *cast);
  } else {
    stage.isolate(cast->leader);
    cut_power(world, cast->others);
  }
  lose_unsynced(world, cast->others);
  for (const std::size_t machine : cast->others) world.node(machine).disk().sync_takes = 0;
  start_without(stage, {cast->leader});
  // If the write was not acknowledged, the others may either wait or go on.
  if (world.checker.quorum_acked() > 0) {
    expect_to_wait(stage, kLongAfterTheWait);
  } else {
    elects_within(stage, kWaitEnds);
  }
  let_all_return(stage);
}

// With `appendfsync always`, the files of any majority hold every `quorum` write, even if one of
// its members was lagging.
void synced_files_are_enough(Stage& stage) {
  World& world = stage.world;
  const auto cast = settled_cast(stage);
  if (!cast) return;
  world.delay_stream(world.random.pick(cast->others), seconds_of(1));
  stage.pass(world.random.between(0, ms(400)));
  cut_all_power(world, *cast);
  const Machines absent = draw_absent(world, *cast);
  start_without(stage, absent);
  expect_to_go_on(stage, absent.contains(cast->leader) ? kWaitEnds : kNoWaitEnds);
  let_all_return(stage);
}

// With `appendfsync everysec`, the last `quorum` writes may be in the absent leader's file alone.
void unsynced_files_are_not_enough(Stage& stage) {
  const auto cast = settled_cast(stage);
  if (!cast) return;
  cut_all_power(stage.world, *cast);
  lose_unsynced(stage.world, cast->others);
  start_without(stage, {cast->leader});
  expect_to_wait(stage, kLongAfterTheWait);
  let_all_return(stage);
}

// All machines stop in order under load, so each file holds all that its member has acknowledged.
void stopped_files_are_enough(Stage& stage) {
  World& world = stage.world;
  const auto cast = settled_cast(stage);
  if (!cast) return;
  for (const std::size_t machine : cast->others) world.node(machine).prepare_to_stop();
  stage.pass(ms(20));
  stage.faults.end_all(Faults::End::kInOrder, seconds_of(200));
  const Machines absent = draw_absent(world, *cast);
  start_without(stage, absent);
  expect_to_go_on(stage, absent.contains(cast->leader) ? kWaitEnds : kNoWaitEnds);
  let_all_return(stage);
}

// All machines are told to stop at nearly the same time. The leader still hands over, and its
// successor stops at some point between its election and its first write.
void successor_stops_too(Stage& stage) {
  World& world = stage.world;
  const auto cast = settled_cast(stage);
  if (!cast) return;
  const std::uint64_t epoch = world.epoch_at(cast->leader);
  const auto has_won = [&](std::size_t machine) { return world.epoch_at(machine) > epoch; };
  world.node(cast->leader).prepare_to_stop();
  const auto has_winner = [&] { return std::ranges::any_of(cast->others, has_won); };
  expect_staged(world, stage.wait_for(seconds_of(5), has_winner, us(50)), "a successor wins");
  stage.pass(world.random.between(0, ms(4)));  // a promotion takes about 3 ms
  for (std::size_t machine = 0; machine < world.size(); ++machine) world.node(machine).depart();
  stage.faults.end_all(Faults::End::kInOrder, seconds_of(200));
  start_without(stage, draw_absent(world, *cast));
  expect_to_go_on(stage, kWaitEnds);
  let_all_return(stage);
}

// Redis begins to refuse checkpoints, which the replicas are slow to save. Their files then end at
// the same checkpoint, although one lacks a `quorum` write. That one would win a tie.
void checkpoints_end_before_the_cut(Stage& stage) {
  World& world = stage.world;
  const auto cast = settled_cast(stage);
  if (!cast) return;
  stage.set_writing(false);
  stage.pass(ms(500));
  for (const std::size_t machine : cast->others)
    stage.faults.slow_disk(machine, ms(300), seconds_of(2));
  world.delay_stream(cast->others[0], seconds_of(3));
  world.refuse_checkpoints(RefusedCheckpoints::kAll);
  write_with_quorum(world, cast->leader, seconds_of(2));
  cut_all_power(world, *cast);
  start_without(stage, {cast->leader});
  elects_within(stage, kWaitEnds);
  stage.set_writing(true);
}

// The power fails over five seconds after an import of 56 MiB, which only the leader's file has.
// The others forget the leader's offset, but must still know that their data is stale.
void import_and_lose_the_leader(Stage& stage, const Stage::Cast& cast) {
  World& world = stage.world;
  stage.set_writing(false);
  constexpr std::uint64_t kWrites = 14;
  const std::uint64_t goal = world.checker.acked() + kWrites;
  for (std::uint64_t i = 0; i < kWrites; ++i) world.writers.write(cast.leader, false, 4 * kMiB);
  stage.pass(seconds_of(8));
  expect_staged(world, world.checker.acked() >= goal, "the import has ended");
  world.server(cast.leader).save();
  cut_all_power(world, cast);
  start_without(stage, {cast.leader});
  expect_to_wait(stage, kLongAfterTheWait);
  let_all_return(stage);
}

// The only replica keeps its link, but applies nothing of the import.
void stale_one_is_left_with_the_witness(Stage& stage) {
  const auto cast = settled_cast(stage);
  if (!cast) return;
  stage.world.delay_stream(cast->others[0], seconds_of(60));
  import_and_lose_the_leader(stage, *cast);
}

// The only replica applies the import, but its snapshot is older.
void stale_snapshot_is_left(Stage& stage) {
  const auto cast = settled_cast(stage);
  if (!cast) return;
  stage.world.server(cast->others[0]).save();
  import_and_lose_the_leader(stage, *cast);
}

// One member returns with a disk that takes no writes. It is heard, but can never promise.
void one_returns_unable_to_save(Stage& stage) {
  World& world = stage.world;
  const auto cast = settled_cast(stage);
  if (!cast) return;
  cut_all_power(world, *cast);
  world.start(cast->others[0]);
  world.node(cast->others[0]).disk().room = Disk::Room::kNone;
  start_without(stage, {});
  expect_to_go_on(stage, kNoWaitEnds);
  let_all_return(stage);
}

std::vector<Scenario> list() {
  return {
      {"async_cluster_goes_on", 5, async_only, async_cluster_goes_on},
      {"cache_goes_on", 5, async_only_without_disks, cache_goes_on},
      {"first_quorum_write_is_the_last", 5, async_only, first_quorum_write_is_the_last},
      {"synced_files_are_enough", 5, always, synced_files_are_enough},
      {"unsynced_files_are_not_enough", 5, everysec, unsynced_files_are_not_enough},
      {"stopped_files_are_enough", 5, everysec, stopped_files_are_enough},
      {"successor_stops_too", 5, everysec_or_snapshots, successor_stops_too},
      {"checkpoints_end_before_the_cut", 5, always, checkpoints_end_before_the_cut},
      {"stale_one_is_left_with_the_witness", 3, async_only_and_a_witness,
       stale_one_is_left_with_the_witness},
      {"stale_snapshot_is_left", 3, snapshots_and_a_witness, stale_snapshot_is_left},
      {"one_returns_unable_to_save", 5, async_only, one_returns_unable_to_save},
  };
}

}  // namespace absence

std::vector<Scenario> absence_scenarios() { return absence::list(); }

}  // namespace azimuth::sim
