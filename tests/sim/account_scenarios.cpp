#include "tests/sim/account_scenarios.h"

#include <optional>
#include <string>

#include "tests/sim/scripted_client.h"

namespace azimuth::sim {
namespace {

constexpr Time kStaysDown = seconds_of(200);

void aofs_and_few_clients(Plan& plan, Random& random) {
  plan.weather.delay = random.between(us(50), ms(1));
  plan.sessions = 1;
  for (MachinePlan& machine : plan.machines) {
    machine.redis.persistence = Persistence::kAof;
    machine.redis.rewrite_takes = ms(100);
  }
}

void aofs_and_quorum_listeners(Plan& plan, Random& random) {
  aofs_and_few_clients(plan, random);
  prefer_quorum(plan);
}

void aofs_and_async_writers(Plan& plan, Random& random) {
  aofs_and_few_clients(plan, random);
  plan.has_quorum_writers = false;
}

void aofs_and_splits(Plan& plan, Random& random) {
  aofs_and_quorum_listeners(plan, random);
  plan.splits = true;
}

// Returns the members once each appends to its AOF.
std::optional<Stage::Cast> rested_cast(Stage& stage) {
  if (stage.cast()) stage.pass(seconds_of(2));
  std::optional<Stage::Cast> cast = stage.cast();
  expect_staged(stage.world, cast.has_value(), "the cluster is whole");
  return cast;
}

// Fails the run unless the primary's history soon shows a last failover that `fits`.
void expect_record(Stage& stage, const std::string& what, bool (*fits)(const history::Record&)) {
  history::Record last;
  const auto is_shown = [&] {
    for (const history::Record& record : stage.world.outcomes.shown())
      if (record.kind == history::Kind::kFailover) last = record;
    return fits(last);
  };
  if (stage.wait_for(seconds_of(15), is_shown) || !stage.going()) return;
  stage.world.fail(0, "history",
                   "does not say " + what + ", but: " + last.title + ", " + last.outcome);
}

// Sends one `async` write through that machine, and fails the run unless it is answered in time.
void expect_async_write(Stage& stage, std::size_t machine) {
  const ScriptedWrite write(stage.world);
  ScriptedClient client(stage.world, machine);
  client.send({{"AZIMUTH", "DURABILITY", "async"}, write.set()});
  if (client.receive(ms(300)) != "+OK\r\n+OK\r\n")
    return stage.world.fail(machine, "liveness", "an async write is not acknowledged");
  stage.world.on_acked(stage.world.ledger.machine_of(write.id), write.id, false);
}

void quorum_writers_lose_nothing(Stage& stage) {
  const auto cast = rested_cast(stage);
  if (!cast) return;
  stage.faults.crash_machine(cast->leader, kStaysDown, false);
  expect_record(stage, "that quorum writes are kept",
                [](const history::Record& record) { return record.quorum_kept; });
  stage.faults.heal();
  expect_record(stage, "that no acknowledged write was lost",
                [](const history::Record& record) { return record.only_quorum; });
}

void async_write_before_the_power_cut(Stage& stage) {
  const auto cast = rested_cast(stage);
  if (!cast) return;
  stage.isolate(cast->leader);
  expect_async_write(stage, cast->leader);
  stage.faults.crash_machine(cast->leader, seconds_of(3), false);
  stage.isolate(cast->leader, false);
  stage.pass(seconds_of(5));
}

// The voters learn of the first write. The second one is lost with the primary.
void async_write_meets_hung_disk(Stage& stage) {
  const auto cast = rested_cast(stage);
  if (!cast) return;
  stage.faults.hang_disk(cast->leader, seconds_of(2));
  expect_async_write(stage, cast->others.front());
  stage.isolate(cast->leader);
  expect_async_write(stage, cast->leader);
  stage.faults.crash_machine(cast->leader, seconds_of(3), false);
  stage.isolate(cast->leader, false);
  stage.pass(seconds_of(5));
}

// With `partition = "merge"`, a write waits neither for the voters nor for the disk.
void async_write_meets_split(Stage& stage) {
  const auto cast = rested_cast(stage);
  if (!cast) return;
  stage.faults.hang_disk(cast->leader, seconds_of(2));
  stage.isolate(cast->leader);
  expect_async_write(stage, cast->leader);
  stage.faults.crash_machine(cast->leader, seconds_of(3), false);
  stage.isolate(cast->leader, false);
  stage.pass(seconds_of(5));
}

// While the former primary is away, the backlogs are overwritten and the other nodes restart. Its
// file keeps its end with an odd seed.
void aof_returns_late(Stage& stage) {
  const auto cast = rested_cast(stage);
  if (!cast) return;
  stage.origin = cast->leader;
  stage.isolate(cast->leader);
  stage.pass(stage.world.random.between(ms(300), ms(700)));
  if (stage.world.plan.seed % 2 == 0) {
    stage.faults.crash_machine(cast->leader, kStaysDown, false);
  } else {
    stage.world.server(cast->leader).kill();
    stage.faults.crash_node(cast->leader, kStaysDown);
  }
  stage.isolate(cast->leader, false);
  expect_staged(stage.world, stage.other_leads(cast->leader), "another member leads");
  stage.origin = cast->others.front();
  stage.write_bytes_most = 50'000;
  stage.pass(seconds_of(3));
  stage.write_bytes_most = 0;
  for (const std::size_t other : cast->others) stage.faults.crash_node(other, ms(50));
  stage.pass(seconds_of(3));
  stage.faults.heal();
  expect_record(stage, "what the AOF holds, and when the doubtful time was",
                [](const history::Record& record) {
                  return record.aof == history::Aof::kExact && record.doubt.has_value();
                });
}

// With `everysec`, the files lack acknowledged `quorum` writes.
void all_lose_their_last_second(Stage& stage) {
  if (!rested_cast(stage)) return;
  stage.faults.end_all(Faults::End::kPowerCut, seconds_of(1));
  stage.pass(seconds_of(5));
}

void stop_of_all_is_no_failover(Stage& stage) {
  if (!rested_cast(stage)) return;
  stage.faults.end_all(Faults::End::kInOrder, seconds_of(2));
  stage.pass(seconds_of(2));
  if (!rested_cast(stage)) return;
  for (const history::Record& record : stage.world.outcomes.shown()) {
    if (record.kind == history::Kind::kFailover)
      stage.world.fail(0, "history", "an orderly stop shows as " + record.title);
  }
}

}  // namespace

std::vector<Scenario> account_scenarios() {
  return {
      {"quorum_writers_lose_nothing", 3, aofs_and_quorum_listeners, quorum_writers_lose_nothing},
      {"async_write_before_the_power_cut", 3, aofs_and_quorum_listeners,
       async_write_before_the_power_cut},
      {"async_write_meets_hung_disk", 3, aofs_and_quorum_listeners, async_write_meets_hung_disk},
      {"async_write_meets_split", 3, aofs_and_splits, async_write_meets_split},
      {"aof_returns_late", 3, aofs_and_async_writers, aof_returns_late},
      {"all_lose_their_last_second", 3, aofs_and_quorum_listeners, all_lose_their_last_second},
      {"stop_of_all_is_no_failover", 3, aofs_and_few_clients, stop_of_all_is_no_failover},
  };
}

}  // namespace azimuth::sim
