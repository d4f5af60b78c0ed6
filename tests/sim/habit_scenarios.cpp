#include "tests/sim/habit_scenarios.h"

#include <initializer_list>

namespace azimuth::sim {
namespace {

constexpr std::size_t kSidecarMachine = 3;
constexpr Promises kNoticesNothing = {.stays = true, .hears_all = true};

void start_at(Stage& stage, std::size_t machine, Promises promises,
              std::initializer_list<Habit> habits) {
  World& world = stage.world;
  promises.machine = machine;
  for (const Habit habit : habits)
    world.stateful_sessions.emplace_back(world, world.traffic, promises, habit);
}

std::size_t any_successor(Stage& stage, std::size_t leader) {
  return (leader + 1 + stage.world.random.below(kSidecarMachine - 1)) % kSidecarMachine;
}

// Asks the leader `from` for a switchover to `to`. A refused request is repeated, so that one
// switchover can directly follow another. Returns false after 2 s of refusals.
bool begin_switchover(Stage& stage, std::size_t from, std::size_t to) {
  World& world = stage.world;
  const auto agrees = [&] { return world.node(from).switch_over(world.name_of(to)).empty(); };
  return stage.wait_for(seconds_of(2), agrees, ms(2));
}

}  // namespace

void three_and_a_sidecar(Plan& plan, Random& random) {
  plan.weather.delay = random.between(us(50), ms(2));
  plan.sessions = 1;
  plan.write_every = ms(40);
  for (MachinePlan& machine : plan.machines) machine.node.bootstrap_expect = 3;
  NodeSetup& sidecar = plan.machines[kSidecarMachine].node;
  sidecar.member = sidecar.votes = false;
}

void three_and_a_sidecar_with_single_workers(Plan& plan, Random& random) {
  three_and_a_sidecar(plan, random);
  plan.has_single_workers = true;
}

// Runs a series of switchovers. Some come back to back, and some are slow or abandoned because the
// successor lags.
void switchovers_go_unnoticed(Stage& stage) {
  World& world = stage.world;
  // Turn off the simulator's random short writes for up to 512 bytes, since a real idle socket
  // accepts that much at once. Azimuth would disconnect a subscriber if it could write only part of
  // a handshake or of QUIT.
  world.tcp.whole_bytes = 512;
  if (!stage.cast()) return;
  // These two sessions may be disconnected, because some of their state cannot move to a new
  // primary. An example is a transaction with a denied command.
  for (int i = 0; i < 2; ++i)
    start_at(stage, world.random.below(world.size()), {.hears_all = true}, {Habit::kAll});
  for (const Habit habit :
       {Habit::kWrites, Habit::kWrites, Habit::kListens, Habit::kListens, Habit::kPops,
        Habit::kReadsStream, Habit::kTransacts, Habit::kTracks, Habit::kScans}) {
    start_at(stage, world.random.below(world.size()), kNoticesNothing, {habit});
  }
  for (int round = 0; round < 6 && stage.going(); ++round) {
    const auto cast = stage.cast();
    if (!cast) return;
    const std::size_t successor = any_successor(stage, cast->leader);
    if (round == 2) world.delay_stream(successor, ms(1500));
    if (round == 4) world.delay_stream(successor, world.random.between(ms(5), ms(300)));
    if (!begin_switchover(stage, cast->leader, successor)) continue;
    if (!stage.other_leads(cast->leader, ms(1500)) || world.random.chance(0.5)) continue;
    if (begin_switchover(stage, successor, any_successor(stage, successor)))
      stage.other_leads(successor);
  }
  if (world.history.told() != 0) world.fail(0, "I16", "a session was told of a loss");
}

// During each switchover, the node that serves the subscribers is paused or cut off from the new
// primary, for about as long as the switchover takes. A subscriber may be disconnected, but must
// miss no message if it stays connected.
void subscribers_are_late(Stage& stage) {
  World& world = stage.world;
  if (!stage.cast()) return;
  start_at(stage, kSidecarMachine, {.hears_all = true}, {Habit::kListens, Habit::kListens});
  for (std::size_t i = 0; i < 2; ++i) start_at(stage, i, {}, {Habit::kWrites});
  for (int round = 0; round < 6 && stage.going(); ++round) {
    const auto cast = stage.cast();
    if (!cast) return;
    const std::size_t successor = any_successor(stage, cast->leader);
    if (!begin_switchover(stage, cast->leader, successor)) continue;
    stage.pass(world.random.mostly_little(0, ms(20)));
    const Time how_long = world.random.mostly_little(ms(5), ms(600));
    if (round % 2 == 0) {
      stage.faults.pause_node(kSidecarMachine, how_long);
    } else {
      stage.part(kSidecarMachine, successor);
    }
    stage.pass(how_long);
    world.network.heal();
  }
}

// Checks that four kinds of client stay connected through a failover: those blocked in XREAD, those
// inside MULTI, those with CLIENT TRACKING, and those in a SCAN. The clients send nothing while the
// primary dies, because azimuth could not hide the failover from a client with a write in flight.
void habits_outlive_a_failover(Stage& stage) {
  World& world = stage.world;
  const auto cast = stage.cast();
  if (!cast) return;
  for (const std::size_t machine : cast->others) {
    start_at(stage, machine, {.stays = true},
             {Habit::kReadsStream, Habit::kTransacts, Habit::kTracks, Habit::kScans});
  }
  start_at(stage, kSidecarMachine, {}, {Habit::kWrites});
  stage.pass(seconds_of(1));
  world.traffic.hushed = true;
  stage.pass(ms(150));
  if (world.random.chance(0.5)) {
    stage.faults.crash_machine(cast->leader, seconds_of(4), false);
  } else {
    stage.faults.kill_redis(cast->leader, seconds_of(4));
  }
  stage.pass(ms(10));
  for (std::size_t stream = kFirstStream; stream < kFirstChannel; ++stream)
    world.items.add({0, stream}, world.new_write());
  stage.other_leads(cast->leader);
  stage.pass(ms(300));
  world.traffic.hushed = false;
  stage.pass(seconds_of(1));
}

// The azimuth process on the primary's machine freezes. Another node detects the freeze when its
// clients first write, and may disconnect those clients. Clients that begin to write later must
// only be delayed.
void writers_come_after_a_freeze(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  const auto start_writers = [&](Promises promises) {
    for (const std::size_t machine : cast->others)
      start_at(stage, machine, promises, {Habit::kWrites});
    stage.pass(ms(350));
  };
  start_writers({});
  stage.faults.pause_node(cast->leader, seconds_of(2));
  stage.pass(ms(10));
  start_writers({});
  start_writers({.stays = true});
  stage.pass(seconds_of(1));
}

}  // namespace azimuth::sim
