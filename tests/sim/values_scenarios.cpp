// The last machine of each scenario is a sidecar.
#include "tests/sim/values_scenarios.h"

#include <optional>
#include <string>

#include "conf/cluster_values.h"
#include "tests/sim/scripted_client.h"
#include "tests/sim/split_scenarios.h"

namespace azimuth::sim {
namespace {

constexpr Time kInForceWithin = seconds_of(25);
constexpr Time kAwayUntilHealed = seconds_of(200);
constexpr std::size_t kOverridingMachine = 1;

// --- plans ---------------------------------------------------------------------------------------

// No client asks for `quorum`, so only the change can make the cluster ready for such writes.
void inheriting_clients(Plan& plan, Random& random) {
  plan.changes_values = true;
  plan.changes_members = false;
  plan.has_quorum_writers = false;
  plan.weather.delay = random.between(us(50), ms(1));
  plan.write_every = ms(100);
  plan.sessions = 2;
  for (MachinePlan& machine : plan.machines) {
    machine.node.bootstrap_expect = static_cast<std::uint32_t>(plan.machines.size()) - 1;
    machine.redis.persistence = Persistence::kAof;
    machine.redis.rewrite_takes = ms(100);
  }
  NodeSetup& sidecar = plan.machines.back().node;
  sidecar.member = sidecar.votes = false;
}

void many_inheriting_clients(Plan& plan, Random& random) {
  inheriting_clients(plan, random);
  plan.sessions = 6;
}

void inheriting_with_late_sidecar(Plan& plan, Random& random) {
  inheriting_clients(plan, random);
  plan.machines.back().joins_late = true;
}

void inheriting_beside_override(Plan& plan, Random& random) {
  inheriting_clients(plan, random);
  plan.machines[kOverridingMachine].node.durability = Durability::kAsync;
}

void inheriting_with_splits(Plan& plan, Random& random) {
  inheriting_clients(plan, random);
  plan.splits = plan.changes_partition = true;
}

void members_begin_with_quorum(Plan& plan, Random& random) {
  inheriting_clients(plan, random);
  for (MachinePlan& machine : plan.machines) {
    if (machine.node.member) machine.node.initial_durability = InitialDurability::kQuorum;
  }
}

void chaos_with_changing_partition(Plan& plan, Random& random) {
  chaos_with_splits(plan, random);
  plan.changes_values = plan.changes_partition = true;
}

// --- steps ---------------------------------------------------------------------------------------

std::size_t sidecar_of(const Stage& stage) { return stage.world.size() - 1; }

ChangeFate await_answer(Stage& stage, std::size_t change) {
  const ValuesJudge& judge = stage.world.values;
  stage.wait_for(
      kInForceWithin, [&] { return judge.fate_of(change) != ChangeFate::kOpen; }, us(100));
  return judge.fate_of(change);
}

// Returns right after the OK, and fails the run without one.
void expect_change(Stage& stage, std::size_t machine, const ClusterValues& values) {
  const std::size_t change = stage.world.values_operator.set(machine, values);
  if (await_answer(stage, change) != ChangeFate::kDone && stage.going())
    stage.world.fail(machine, "liveness", "a safe change of values gets no OK");
}

// Returns the members once all nodes use `async`, and each has a client that has written so.
std::optional<Stage::Cast> async_cast(Stage& stage) {
  World& world = stage.world;
  if (stage.cast()) expect_change(stage, 0, durability_of(Durability::kAsync));
  expect_values_in_force(stage);
  for (std::size_t i = 0; i < world.size(); ++i) world.values_operator.write(i);
  stage.pass(seconds_of(1));
  std::optional<Stage::Cast> cast = stage.cast();
  expect_staged(world, cast.has_value(), "the cluster is whole");
  return cast;
}

void delay_replicas(World& world, Time how_long) {
  for (std::size_t i = 0; i < world.size(); ++i) {
    if (world.member(i) && world.leader() != i) world.delay_stream(i, how_long);
  }
}

// The replicas are nearly always late meanwhile, so an `async` acknowledgement lacks copies.
void write_beside_laggards(Stage& stage, std::size_t machine, Time how_long) {
  for (const Time end = stage.now() + how_long; stage.going() && stage.now() < end;) {
    delay_replicas(stage.world, ms(60));
    stage.world.values_operator.write(machine);
    stage.pass(ms(65));
  }
}

// Fails the run unless a write through that node is soon acknowledged, and judged by I21.
void expect_judged_write(Stage& stage, std::size_t machine) {
  const ValuesJudge& judge = stage.world.values;
  const std::uint64_t before = judge.judged_at(machine);
  for (const Time end = stage.now() + kInForceWithin; stage.going() && stage.now() < end;) {
    write_beside_laggards(stage, machine, ms(100));
    if (judge.judged_at(machine) > before) return;
  }
  if (stage.going()) stage.world.fail(machine, "liveness", "no write inherits `quorum`");
}

void expect_judged_writes(Stage& stage) {
  for (std::size_t i = 0; i < stage.world.size(); ++i) expect_judged_write(stage, i);
}

// --- a change in a healthy cluster ---------------------------------------------------------------

void open_connections_follow(Stage& stage) {
  World& world = stage.world;
  world.start_chasers(1);
  for (std::size_t asked = 0; asked < world.size() && async_cast(stage); ++asked) {
    delay_replicas(world, ms(60));
    expect_change(stage, asked, durability_of(Durability::kQuorum));
    expect_judged_writes(stage);
  }
}

void changes_fail_no_request(Stage& stage) {
  World& world = stage.world;
  if (!async_cast(stage)) return;
  world.calm_since = stage.now();
  const std::uint64_t elections = world.checker.elections();
  for (int round = 0; round < 30 && stage.going(); ++round) {
    world.values_operator.any();
    stage.pass(world.random.mostly_little(0, seconds_of(1)));
  }
  expect_values_in_force(stage);
  expect_change(stage, sidecar_of(stage), durability_of(Durability::kQuorum));
  stage.pass(seconds_of(1));
  expect_staged(world, world.values.judged() > 0, "some writes inherit `quorum`");
  if (world.checker.elections() != elections) world.fail(0, "calm", "a change causes an election");
}

void overrides_win(Stage& stage) {
  World& world = stage.world;
  if (!async_cast(stage)) return;
  expect_change(stage, kOverridingMachine, durability_of(Durability::kQuorum));
  expect_values_in_force(stage);
  ScriptedClient by_file(world, kOverridingMachine), by_choice(world, sidecar_of(stage));
  by_choice.ask({{"AZIMUTH", "DURABILITY", "async"}});
  for (ScriptedClient* client : {&by_file, &by_choice}) {
    expect_judged_write(stage, sidecar_of(stage));
    stage.pass(seconds_of(1));
    delay_replicas(world, ms(400));
    client->send({ScriptedWrite(world).set()});
    if (client->receive(ms(300)) != "+OK\r\n" && stage.going())
      world.fail(0, "liveness", "a write that overrides `quorum` waits for replicas");
  }
}

void primary_goes_where_preferred(Stage& stage) {
  World& world = stage.world;
  const auto cast = async_cast(stage);
  if (!cast) return;
  const std::size_t wanted = cast->others.front();
  ClusterValues values = durability_of(Durability::kQuorum);
  values["cluster.prefer"] = "[\"" + world.name_of(wanted) + "\"]";
  expect_change(stage, sidecar_of(stage), values);
  const auto is_there = [&] { return world.open_primary() == wanted; };
  if (!stage.wait_for(kInForceWithin, is_there) && stage.going())
    world.fail(wanted, "liveness", "the primary is not where the cluster prefers it");
  expect_judged_writes(stage);
}

// --- a node misses the change --------------------------------------------------------------------

// The node cannot fetch the values, hears no datagram, or stands still.
template <bool kIsSidecar>
void misses_quorum(Stage& stage) {
  World& world = stage.world;
  for (int round = 0; round < 3; ++round) {
    const auto cast = async_cast(stage);
    if (!cast) return;
    const std::size_t machine = kIsSidecar ? sidecar_of(stage) : cast->others.front();
    const Time end = stage.now() + seconds_of(5);
    if (round == 0) stage.faults.cut_links(machine, kAwayUntilHealed);
    if (round == 1) world.network.deafen(machine);
    // The leader waits up to 3 s for a living node.
    if (round == 2) stage.faults.pause_node(machine, seconds_of(4));
    expect_change(stage, cast->leader, durability_of(Durability::kQuorum));
    write_beside_laggards(stage, machine, std::max(end - stage.now(), seconds_of(1)));
    stage.faults.heal();
    expect_judged_write(stage, machine);
  }
}

// First the sidecar is new. Then it starts again, after it has last known of `async`.
void sidecar_starts_after_change(Stage& stage) {
  World& world = stage.world;
  const std::size_t sidecar = sidecar_of(stage);
  for (int round = 0; round < 3; ++round) {
    const auto cast = async_cast(stage);
    if (!cast) return;
    world.node(sidecar).crash(Node::Crash::kProcess);
    expect_change(stage, cast->leader, durability_of(Durability::kQuorum));
    stage.pass(ms(10));
    if (round != 1) stage.faults.cut_links(sidecar, seconds_of(2));
    world.start(sidecar);
    write_beside_laggards(stage, sidecar, seconds_of(2));
    expect_judged_write(stage, sidecar);
  }
}

void absent_member_leads(Stage& stage) {
  World& world = stage.world;
  const auto cast = async_cast(stage);
  if (!cast) return;
  const std::size_t absent = cast->others.front();
  stage.faults.crash_node(absent, kAwayUntilHealed);
  expect_change(stage, cast->leader, durability_of(Durability::kQuorum));
  stage.faults.cut_links(absent, seconds_of(4));
  world.start(absent);
  for (const Time end = stage.now() + kInForceWithin; stage.going() && stage.now() < end;) {
    const std::optional<std::size_t> leader = world.leader();
    if (leader == absent) break;
    if (leader) world.node(*leader).switch_over(world.name_of(absent));
    world.values_operator.write(absent);
    stage.pass(ms(100));
  }
  expect_staged(world, world.leader() == absent, "the member that was away leads");
  expect_judged_writes(stage);
}

// --- failovers, restarts and splits --------------------------------------------------------------

// The operator of a change without an OK asks again, as the manual advises.
void failover_during_change(Stage& stage) {
  World& world = stage.world;
  for (int round = 0; round < 3; ++round) {
    const auto cast = async_cast(stage);
    if (!cast) return;
    ClusterValues values = durability_of(Durability::kQuorum);
    values["reads.wait_ms"] = std::to_string(10 + round);
    const std::size_t asked = world.random.pick(cast->others);
    const std::size_t change = world.values_operator.set(asked, values);
    stage.pass(world.random.between(0, 8 * (world.network.weather.delay + ms(1))));
    stage.faults.crash_machine(cast->leader, seconds_of(4), false);
    if (await_answer(stage, change) != ChangeFate::kDone && stage.cast())
      expect_change(stage, asked, durability_of(Durability::kQuorum));
    expect_judged_writes(stage);
  }
}

// One replica lacks the change, and the primary dies as soon as the operator has the OK.
void failover_after_change(Stage& stage) {
  for (std::size_t round = 0; round < 2; ++round) {
    const auto cast = async_cast(stage);
    if (!cast) return;
    stage.faults.cut_links(cast->others[round], seconds_of(6));
    expect_change(stage, cast->leader, durability_of(Durability::kQuorum));
    stage.faults.crash_machine(cast->leader, seconds_of(6), false);
    expect_judged_write(stage, cast->others[round]);
    expect_judged_writes(stage);
  }
}

void all_restart_after_change(Stage& stage) {
  using End = Faults::End;
  for (const End how : {End::kPowerCut, End::kProcesses, End::kInOrder}) {
    if (!async_cast(stage)) return;
    expect_change(stage, sidecar_of(stage), durability_of(Durability::kQuorum));
    stage.faults.end_all(how, seconds_of(1));
    expect_judged_writes(stage);
  }
}

// A member and the sidecar are split off before, during and after the change. Whatever the answer
// is, their side must not acknowledge an inheriting client's write after an OK.
void split_meets_change(Stage& stage) {
  World& world = stage.world;
  if (stage.cast()) expect_change(stage, 0, {{kPartitionKey, "\"merge\""}});
  for (int round = 0; round < 3; ++round) {
    const auto cast = async_cast(stage);
    if (!cast) return;
    const std::size_t apart = cast->others.front();
    const auto split = [&] {
      world.network.sicken({.inside = {apart, sidecar_of(stage)}, .cut_for = 1, .cut_every = 1});
    };
    if (round == 0) {
      split();
      const auto leads = [&] { return world.node(apart).view().leading; };
      expect_staged(world, stage.wait_for(seconds_of(12), leads), "the minority goes on");
    }
    const std::size_t change =
        world.values_operator.set(cast->leader, durability_of(Durability::kQuorum));
    if (round == 2) await_answer(stage, change);
    if (round > 0) split();
    await_answer(stage, change);
    for (const Time end = stage.now() + seconds_of(5); stage.going() && stage.now() < end;) {
      for (const std::size_t each : {apart, sidecar_of(stage)}) world.values_operator.write(each);
      stage.pass(ms(200));
    }
    world.network.heal();
    stage.pass(seconds_of(3));
  }
  if (stage.cast()) expect_change(stage, 0, durability_of(Durability::kQuorum));
  expect_judged_writes(stage);
}

// --- cluster.initial_durability ------------------------------------------------------------------

void restart_with(Stage& stage, std::size_t machine, InitialDurability initial) {
  stage.world.node(machine).set_initial_durability(initial);
  stage.faults.stop_in_order({machine}, ms(100), Faults::RedisEnd::kStays);
  stage.pass(seconds_of(1));
  expect_staged(stage.world, stage.cast().has_value(), "the cluster is whole again");
}

// The sidecar has no such setting, so it has `quorum` only from the cluster.
void founded_with_quorum(Stage& stage) {
  expect_judged_writes(stage);
  if (!async_cast(stage)) return;
  stage.faults.end_all(Faults::End::kInOrder, seconds_of(1));
  stage.pass(seconds_of(3));
}

// A rolling update changes the setting to `async`. After its first step an operator sets `quorum`
// again, which neither the other steps nor a later restart may undo.
void initial_durability_rolls(Stage& stage) {
  World& world = stage.world;
  if (!stage.cast()) return;
  const std::size_t members = sidecar_of(stage), first = world.random.below(members);
  const std::size_t change = world.values.on_asked(durability_of(Durability::kAsync));
  restart_with(stage, first, InitialDurability::kAsync);
  world.values.on_answered(change, ChangeFate::kDone);
  expect_values_in_force(stage);
  stage.pass(ms(1));  // so that the judge can order the two changes
  expect_change(stage, sidecar_of(stage), durability_of(Durability::kQuorum));
  for (std::size_t step = 1; step <= members && stage.going(); ++step) {
    restart_with(stage, (first + step) % members, InitialDurability::kAsync);
    expect_judged_writes(stage);
  }
}

}  // namespace

void expect_values_in_force(Stage& stage) {
  const ValuesJudge& judge = stage.world.values;
  const auto are_in_force = [&] { return judge.why_not_in_force().empty(); };
  if (!stage.wait_for(kInForceWithin, are_in_force) && stage.going())
    stage.world.fail(0, "I21", "the values are not in force: " + judge.why_not_in_force());
}

std::vector<Scenario> values_scenarios() {
  return {
      {"open_connections_follow", 4, inheriting_clients, open_connections_follow},
      {"changes_fail_no_request", 4, many_inheriting_clients, changes_fail_no_request},
      {"overrides_win", 4, inheriting_beside_override, overrides_win},
      {"primary_goes_where_preferred", 4, inheriting_clients, primary_goes_where_preferred},
      {"sidecar_misses_quorum", 4, inheriting_clients, misses_quorum<true>},
      {"member_misses_quorum", 4, inheriting_clients, misses_quorum<false>},
      {"sidecar_starts_after_change", 4, inheriting_with_late_sidecar, sidecar_starts_after_change},
      {"absent_member_leads", 4, inheriting_clients, absent_member_leads},
      {"failover_during_change", 4, inheriting_clients, failover_during_change},
      {"failover_after_change", 4, inheriting_clients, failover_after_change},
      {"all_restart_after_change", 4, inheriting_clients, all_restart_after_change},
      {"split_meets_change", 4, inheriting_with_splits, split_meets_change},
      {"chaos_with_changing_partition", 0, chaos_with_changing_partition, nullptr},
      {"founded_with_quorum", 4, members_begin_with_quorum, founded_with_quorum},
      {"initial_durability_rolls", 4, members_begin_with_quorum, initial_durability_rolls},
  };
}

}  // namespace azimuth::sim
