#include "tests/sim/busy_scenarios.h"

#include <string>

namespace azimuth::sim {
namespace {

constexpr Time kFirstBusyWait = seconds_of(30);

// Azimuth sees each Redis's process, except with an even seed.
void default_silence(Plan& plan, Random& random) {
  plan.weather.delay = random.between(us(50), ms(1));
  plan.write_every = ms(200);
  plan.sessions = 2;
  plan.limits_silence = false;
  for (MachinePlan& machine : plan.machines) machine.redis.is_visible = plan.seed % 2 == 1;
}

void written_silence(Plan& plan, Random& random) {
  default_silence(plan, random);
  plan.limits_silence = true;
}

void visible_processes(Plan& plan, Random& random) {
  default_silence(plan, random);
  for (MachinePlan& machine : plan.machines) machine.redis.is_visible = true;
}

// Fails the run unless `leader` is replaced between `earliest` and `latest` from now.
void expect_replaced(Stage& stage, std::size_t leader, Time earliest, Time latest) {
  const Time began = stage.now();
  if (!stage.other_leads(leader, latest)) {
    stage.world.fail(leader, "liveness", "its Redis is silent, and it is not replaced in time");
  } else if (const Time took = stage.now() - began; took < earliest) {
    stage.world.fail(leader, "calm", "is replaced after " + std::to_string(took / ms(1)) + " ms");
  }
}

// Keeps the primary's Redis busy for longer than `wait`, after which a failover must follow.
void stall_until_replaced(Stage& stage, Time wait) {
  const auto cast = stage.cast();
  if (!cast) return stage.world.fail(0, "liveness", "not whole: " + stage.world.why_not_whole());
  stage.faults.pause_redis(cast->leader, wait + seconds_of(5));
  // The margin allows for a clock that drifts, and for a question that was already under way.
  expect_replaced(stage, cast->leader, wait - seconds_of(1), wait + seconds_of(4));
}

void busy_primary_stays(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  const std::uint64_t elections = stage.world.checker.elections();
  const Time busy_for = stage.world.random.between(seconds_of(7), seconds_of(28));
  stage.faults.pause_redis(cast->leader, busy_for);
  stage.pass(busy_for + seconds_of(3));
  if (stage.world.checker.elections() != elections)
    stage.world.fail(cast->leader, "calm", "an election, and its Redis was only busy");
}

// Keeps the primary's Redis busy for `busy_for`, and restarts its azimuth meanwhile.
void restart_beside_busy_redis(Stage& stage, std::size_t leader, Time busy_for) {
  stage.faults.pause_redis(leader, busy_for);
  stage.pass(stage.world.random.between(ms(1), seconds_of(1)));
  stage.faults.crash_node(leader, stage.world.random.between(ms(1), ms(100)));
}

void busy_primary_outlives_its_node(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  const std::uint64_t epoch = stage.world.node(cast->leader).view().epoch;
  const Time busy_for = stage.world.random.between(seconds_of(4), seconds_of(28));
  restart_beside_busy_redis(stage, cast->leader, busy_for);
  stage.pass(busy_for + seconds_of(3));
  const GroupView& view = stage.world.node(cast->leader).view();
  if (view.epoch != epoch || !view.leader_ready)
    return stage.world.fail(cast->leader, "calm",
                            "its epoch has ended, and its Redis was only busy");
  restart_beside_busy_redis(stage, cast->leader, kFirstBusyWait + seconds_of(8));
  expect_replaced(stage, cast->leader, kFirstBusyWait - seconds_of(1),
                  kFirstBusyWait + seconds_of(4));
}

// The checkers see to it that the new process is given no write in the old epoch.
void busy_primary_restarts_unseen(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  restart_beside_busy_redis(stage, cast->leader, seconds_of(20));
  stage.pass(seconds_of(3));
  for (const std::size_t machine : {cast->leader, cast->others.front()}) {
    if (stage.world.node(machine).view().why.text().find("is busy") == std::string::npos)
      stage.world.fail(machine, "liveness", "does not say that the primary's Redis is busy");
  }
  stage.faults.kill_redis(cast->leader, stage.world.random.between(ms(1), ms(500)));
  expect_replaced(stage, cast->leader, 0, seconds_of(3));
}

void successor_stalls_too(Stage& stage) {
  stall_until_replaced(stage, kFirstBusyWait);
  stall_until_replaced(stage, 2 * kFirstBusyWait);
}

void written_silence_is_fixed(Stage& stage) {
  stall_until_replaced(stage, kWrittenSilence);
  stall_until_replaced(stage, kWrittenSilence);
}

void frozen_primary_goes(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  stage.faults.freeze_redis(cast->leader, seconds_of(5));
  expect_replaced(stage, cast->leader, 0, seconds_of(3));
}

}  // namespace

std::vector<Scenario> busy_scenarios() {
  return {
      {"busy_primary_stays", 3, default_silence, busy_primary_stays},
      {"busy_primary_outlives_its_node", 3, default_silence, busy_primary_outlives_its_node},
      {"busy_primary_restarts_unseen", 3, default_silence, busy_primary_restarts_unseen},
      {"successor_stalls_too", 3, default_silence, successor_stalls_too},
      {"written_silence_is_fixed", 3, written_silence, written_silence_is_fixed},
      {"frozen_primary_goes", 3, visible_processes, frozen_primary_goes},
  };
}

}  // namespace azimuth::sim
