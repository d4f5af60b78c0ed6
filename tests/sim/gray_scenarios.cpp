// Scenarios in which machines work badly but do not stop. A machine or an availability zone is
// "sick" if the scenario gives it a bad network or too little CPU. A member is "impaired" once
// azimuth has detected such trouble.
#include "tests/sim/gray_scenarios.h"

#include <algorithm>

#include "tests/sim/user_scenarios.h"

namespace azimuth::sim {

namespace {

using Sickness = Faults::Sickness;

constexpr Time kUntilHealed = seconds_of(300);
constexpr Time kMovesWithin = seconds_of(15), kMovesWithoutStreamWithin = seconds_of(30);
constexpr Time kSlowestSync = ms(600);

// --- plans ---------------------------------------------------------------------------------------

// Plans a cluster with little traffic. These scenarios last for minutes of simulated time, so more
// traffic would make them slow to run.
void quiet_zones(Plan& plan, Random& random) {
  plan.weather.delay = random.between(us(50), ms(1));
  plan.write_every = ms(100);
  plan.sessions = 2;
  plan.audits_merges = true;
  plan.merges_all = true;
}

void quiet_with_a_witness(Plan& plan, Random& random) {
  quiet_zones(plan, random);
  for (MachinePlan& machine : plan.machines) machine.node.bootstrap_expect = 2;
  plan.machines.back().node.member = false;
}

void quiet_and_first_zone_preferred(Plan& plan, Random& random) {
  quiet_zones(plan, random);
  for (MachinePlan& machine : plan.machines) machine.node.prefer = {plan.machines[0].node.zone};
}

// Plans a cluster whose last voter is 40 ms away from the others from the start. With an even seed,
// that voter is a witness, which has no Redis.
void quiet_and_last_is_distant(Plan& plan, Random& random) {
  plan.seed % 2 == 0 ? quiet_with_a_witness(plan, random) : quiet_zones(plan, random);
  plan.lines.push_back({.inside = {2}, .delay = ms(40), .jitter = ms(2)});
}

// Plans a cluster with `partition = "merge"`, in which every side of a network split accepts
// writes. With that setting a new primary saves one more file, so slow disks delay a failover
// further.
void quiet_with_splits(Plan& plan, Random& random) {
  quiet_zones(plan, random);
  plan.splits = true;
}

// --- judges --------------------------------------------------------------------------------------

// Waits until the members have learned their usual round-trip times, then returns the leader and
// the other nodes.
std::optional<Stage::Cast> settled_cast(Stage& stage) {
  stage.pass(seconds_of(12) + stage.world.random.between(0, seconds_of(3)));
  auto cast = stage.cast();
  if (!cast) stage.world.fail(0, "liveness", "not whole: " + stage.world.why_not_whole());
  return cast;
}

bool expect_primary_outside(Stage& stage, const std::set<std::size_t>& zone, Time within,
                            const char* kind = "I17") {
  const auto has_left = [&] {
    const auto primary = stage.world.open_primary();
    return primary && !zone.contains(*primary);
  };
  if (stage.wait_for(within, has_left)) return true;
  stage.world.fail(*zone.begin(), kind,
                   "no primary elsewhere within " + std::to_string(within / seconds_of(1)) + " s");
  return false;
}

// Lets `how_long` pass. Fails the run if there is an election in that time, or if azimuth judges a
// machine outside `sick` to be impaired.
void expect_no_move(Stage& stage, Time how_long, const std::set<std::size_t>& sick) {
  World& world = stage.world;
  const std::uint64_t elections = world.checker.elections();
  for (const Time end = stage.now() + how_long; stage.going() && stage.now() < end;) {
    stage.pass(ms(100));
    if (world.checker.elections() != elections)
      world.fail(world.checker.last_leader(), "I17", "is elected, though the primary should stay");
    for (std::size_t each = 0; each < world.size(); ++each) {
      if (!sick.contains(each) && world.node(each).impaired())
        world.fail(each, "I17", "counts as impaired, and is no worse than the others");
    }
  }
}

void expect_switchover(Stage& stage, std::size_t from, const std::string& to, Time within) {
  const Node::Answer answer = stage.world.node(from).ask(Wish::Kind::kSwitchOver, to);
  stage.wait_for(within, [&] { return answer->has_value(); });
  const OperationResult result = answer->value_or(OperationResult::refused("no answer"));
  if (!result.done()) stage.world.fail(from, "liveness", "no switchover: " + result.text);
}

void expect_no_blocking_sync(Stage& stage) {
  for (std::size_t each = 0; each < stage.world.size(); ++each) {
    if (stage.world.node(each).disk().blocking_syncs > 0)
      stage.world.fail(each, "liveness", "its control thread has waited for a slow fsync");
  }
}

// --- sick zones ----------------------------------------------------------------------------------

template <Sickness kSickness>
void primary_zone_is_sick(Stage& stage) {
  const auto cast = settled_cast(stage);
  if (!cast) return;
  const std::set<std::size_t> zone = stage.faults.zone_of(cast->leader);
  const bool stream_stops = kSickness == Sickness::kLargePackets;
  if (stream_stops) stage.write_bytes_most = 4000;
  stage.world.checker.expect_no_loss(stream_stops ? std::optional(cast->leader) : std::nullopt);
  stage.faults.sicken(zone, kSickness, kUntilHealed);
  if (expect_primary_outside(stage, zone, stream_stops ? kMovesWithoutStreamWithin : kMovesWithin))
    expect_no_move(stage, seconds_of(20), zone);
}

void replica_zone_is_sick(Stage& stage) {
  const auto cast = settled_cast(stage);
  if (!cast) return;
  const std::size_t replica = stage.world.random.pick(cast->others);
  stage.write_bytes_most = 2000;
  for (const Sickness each : {Sickness::kDelay, Sickness::kLoss, Sickness::kShortCuts,
                              Sickness::kStarved, Sickness::kLargePackets}) {
    stage.faults.sicken({replica}, each, seconds_of(20));
    expect_no_move(stage, seconds_of(20), {replica});
    if (!stage.world.node(replica).impaired())
      return stage.world.fail(replica, "I17", "is sick, and does not count as impaired");
  }
}

void impaired_one_is_no_successor(Stage& stage) {
  const auto cast = settled_cast(stage);
  if (!cast) return;
  const std::size_t replica = stage.world.random.pick(cast->others);
  stage.faults.sicken({replica}, Sickness::kDelay, kUntilHealed);
  stage.set_writing(false);  // Stop the writes, so that both replicas have the same data.
  expect_no_move(stage, kMovesWithin, {replica});
  expect_switchover(stage, cast->leader, {}, kMovesWithin);
  if (!expect_primary_outside(stage, {cast->leader, replica}, seconds_of(1))) return;
  stage.pass(seconds_of(3));
  const std::size_t second = stage.world.checker.last_leader();
  stage.faults.crash_machine(second, kUntilHealed, false);
  expect_primary_outside(stage, {second, replica}, seconds_of(8));
  stage.set_writing(true);
}

void all_zones_are_sick(Stage& stage) {
  if (!settled_cast(stage)) return;
  for (std::size_t each = 0; each < stage.world.size(); ++each)
    stage.world.network.sicken({.inside = {each}, .delay = ms(20), .jitter = ms(30), .loss = 0.03});
  expect_no_move(stage, seconds_of(60), {});
  stage.world.network.heal();
  expect_no_move(stage, seconds_of(15), {});
}

void all_are_starved(Stage& stage) {
  if (!settled_cast(stage)) return;
  stage.faults.sicken({0, 1, 2}, Sickness::kStarved, seconds_of(45));
  expect_no_move(stage, seconds_of(60), {});
}

void one_was_always_distant(Stage& stage) { expect_no_move(stage, seconds_of(60), {}); }

// The primary's preferred zone (the setting `prefer`) is slow every other minute, so azimuth moves
// the primary out of that zone. The primary may return only after the zone has been healthy for a
// full minute. The healthy periods here are slightly shorter, so the primary must stay away.
void sick_every_other_minute(Stage& stage) {
  if (!settled_cast(stage) || !expect_primary_outside(stage, {1, 2}, kMovesWithin)) return;
  stage.world.checker.expect_no_loss({});
  for (int round = 0; round < 2 && stage.going(); ++round) {
    const Time end = stage.now() + seconds_of(118);
    stage.faults.sicken({0}, Sickness::kDelay, seconds_of(60));
    if (expect_primary_outside(stage, {0}, kMovesWithin))
      expect_no_move(stage, end - stage.now(), {0});
  }
  expect_primary_outside(stage, {1, 2}, seconds_of(120));
}

// The preferred zone turns slow twice, and the primary leaves the zone each time. After the first
// time, the primary may return once the zone has been healthy for one minute. After the second
// time, azimuth must wait two minutes.
void preferred_zone_relapses(Stage& stage) {
  if (!settled_cast(stage) || !expect_primary_outside(stage, {1, 2}, kMovesWithin)) return;
  stage.world.checker.expect_no_loss({});
  // `well_for` is how long the primary must stay away after the zone has recovered. The values are
  // just under one and two minutes, to allow for clock drift.
  for (const Time well_for : {seconds_of(58), seconds_of(116)}) {
    stage.pass(seconds_of(5));
    const Time end = stage.now() + kMovesWithin + well_for;
    stage.faults.sicken({0}, Sickness::kDelay, kMovesWithin);
    if (!expect_primary_outside(stage, {0}, kMovesWithin)) return;
    expect_no_move(stage, end - stage.now(), {0});
    if (!expect_primary_outside(stage, {1, 2}, seconds_of(45))) return;
  }
}

// The leader's link has so little bandwidth that the replicas are 2 MB behind when the operator
// asks for a switchover. The switchover must still succeed.
void switchover_over_a_thin_line(Stage& stage) {
  const auto cast = settled_cast(stage);
  if (!cast) return;
  stage.world.checker.expect_no_loss({});
  stage.faults.sicken({cast->leader}, Sickness::kThinLine, kUntilHealed);
  for (int i = 0; i < 100; ++i) stage.world.writers.write(cast->leader, false, 20'000);
  stage.pass(seconds_of(1));
  expect_switchover(stage, cast->leader, stage.world.name_of(cast->others[0]), seconds_of(45));
}

// --- slow disks ----------------------------------------------------------------------------------

void slow_all_disks(Stage& stage, Time sync_takes) {
  for (std::size_t each = 0; each < stage.world.size(); ++each)
    stage.faults.slow_disk(each, sync_takes, kUntilHealed);
}

void primary_dies_and_is_replaced(Stage& stage, std::size_t primary) {
  stage.world.checker.expect_no_loss(primary);
  stage.faults.crash_machine(primary, kUntilHealed, false);
  if (expect_primary_outside(stage, {primary}, kMovesWithin, "liveness"))
    expect_no_move(stage, seconds_of(10), {});
  expect_no_blocking_sync(stage);
}

void failover_with_slow_disks(Stage& stage) {
  const auto cast = settled_cast(stage);
  if (!cast) return;
  slow_all_disks(stage, stage.world.random.between(ms(300), kSlowestSync));
  primary_dies_and_is_replaced(stage, cast->leader);
}

void failover_with_one_slow_disk(Stage& stage) {
  const auto cast = settled_cast(stage);
  if (!cast) return;
  stage.faults.slow_disk(stage.world.random.pick(cast->others), kSlowestSync, kUntilHealed);
  primary_dies_and_is_replaced(stage, cast->leader);
}

void switchover_with_slow_disks(Stage& stage) {
  const auto cast = settled_cast(stage);
  if (!cast) return;
  slow_all_disks(stage, stage.world.random.between(ms(300), kSlowestSync));
  stage.world.checker.expect_no_loss({});
  expect_switchover(stage, cast->leader, {}, kMovesWithin);
  if (expect_primary_outside(stage, {cast->leader}, seconds_of(1), "liveness"))
    expect_no_move(stage, seconds_of(10), {});
  expect_no_blocking_sync(stage);
}

// The leader saves its state to disk when ACL users change, and when a replica falls behind or
// returns. The leader must keep its lease although those saves are slow.
void slow_saves_cost_no_lease(Stage& stage) {
  World& world = stage.world;
  const auto cast = settled_cast(stage);
  if (!cast) return;
  const auto keeps_lease = [&](Time how_long) {
    if (stage.wait_for(how_long, [&] { return world.leader() != cast->leader; }, ms(5)))
      world.fail(cast->leader, "liveness", "a slow save has cost its lease");
  };
  slow_all_disks(stage, kSlowestSync);
  for (int change = 0; change < 4; ++change) {
    world.operators.any();
    keeps_lease(world.random.between(0, seconds_of(2)));
  }
  stage.faults.isolate(cast->others[0], seconds_of(4));
  keeps_lease(seconds_of(12));
  stage.faults.kill_redis(cast->others[1], ms(100));
  keeps_lease(seconds_of(10));
  expect_alike(stage);
  expect_no_blocking_sync(stage);
}

// The leader's disk hangs. A replica then crashes, which makes the leader try to save its state.
// Another member must take over as the primary.
void primary_disk_hangs(Stage& stage) {
  const auto cast = settled_cast(stage);
  if (!cast) return;
  stage.world.checker.expect_no_loss(cast->leader);
  stage.faults.hang_disk(cast->leader, kUntilHealed);
  stage.faults.crash_node(cast->others[0], seconds_of(4));
  if (expect_primary_outside(stage, {cast->leader}, kMovesWithin, "liveness"))
    expect_no_move(stage, seconds_of(10), {});
  expect_no_blocking_sync(stage);
}

// During repeated elections, nodes crash while they wait for an fsync.
void crashes_during_slow_saves(Stage& stage) {
  World& world = stage.world;
  Random& random = world.random;
  for (int round = 0; round < 5 && stage.going(); ++round) {
    slow_all_disks(stage, random.between(ms(50), kSlowestSync));
    const auto cast = stage.cast();
    if (!cast) return;
    if (random.chance(0.5)) {
      stage.faults.isolate(cast->leader, random.between(seconds_of(1), seconds_of(6)));
    } else {
      (void)world.node(cast->leader).switch_over({});
    }
    const std::size_t victim = random.below(world.size());
    stage.pass(random.between(0, seconds_of(2)));
    stage.wait_for(seconds_of(3),
                   [&] { return world.node(victim).disk().inodes.contains("group.state.new"); });
    stage.pass(random.between(0, 2 * world.node(victim).disk().sync_takes));
    const Time down = random.mostly_little(ms(1), seconds_of(2));
    random.chance(0.5) ? stage.faults.crash_node(victim, down)
                       : stage.faults.crash_machine(victim, down, false);
    stage.pass(seconds_of(4));
  }
}

}  // namespace

std::vector<Scenario> gray_scenarios() {
  return {
      {"primary_zone_is_slow", 3, quiet_zones, primary_zone_is_sick<Sickness::kDelay>},
      {"primary_zone_is_lossy", 3, quiet_zones, primary_zone_is_sick<Sickness::kLoss>},
      {"primary_zone_has_short_cuts", 3, quiet_zones, primary_zone_is_sick<Sickness::kShortCuts>},
      {"primary_is_starved", 3, quiet_zones, primary_zone_is_sick<Sickness::kStarved>},
      {"large_packets_vanish", 3, quiet_zones, primary_zone_is_sick<Sickness::kLargePackets>},
      {"two_of_five_are_sick", 5, quiet_and_first_zone_preferred,
       primary_zone_is_sick<Sickness::kDelay>},
      {"sick_beside_a_witness", 3, quiet_with_a_witness, primary_zone_is_sick<Sickness::kDelay>},
      {"replica_zone_is_sick", 3, quiet_zones, replica_zone_is_sick},
      {"impaired_one_is_no_successor", 3, quiet_zones, impaired_one_is_no_successor},
      {"all_zones_are_sick", 3, quiet_zones, all_zones_are_sick},
      {"all_are_starved", 3, quiet_zones, all_are_starved},
      {"one_was_always_distant", 3, quiet_and_last_is_distant, one_was_always_distant},
      {"sick_every_other_minute", 3, quiet_and_first_zone_preferred, sick_every_other_minute},
      {"preferred_zone_relapses", 3, quiet_and_first_zone_preferred, preferred_zone_relapses},
      {"switchover_over_a_thin_line", 3, quiet_zones, switchover_over_a_thin_line},
      {"failover_with_slow_disks", 3, quiet_zones, failover_with_slow_disks},
      {"failover_with_slow_disks_and_splits", 3, quiet_with_splits, failover_with_slow_disks},
      {"failover_with_one_slow_disk", 3, quiet_zones, failover_with_one_slow_disk},
      {"switchover_with_slow_disks", 3, quiet_zones, switchover_with_slow_disks},
      {"slow_saves_cost_no_lease", 4, with_users, slow_saves_cost_no_lease},
      {"primary_disk_hangs", 3, quiet_zones, primary_disk_hangs},
      {"crashes_during_slow_saves", 3, quiet_zones, crashes_during_slow_saves},
  };
}

}  // namespace azimuth::sim
