// A holder is a member that has a read lease. Each scenario begins with the primary on the first
// machine. The last machine is a sidecar, in the zone of the second.
#include "tests/sim/fresh_scenarios.h"

#include <deque>

#include "tests/sim/scripted_client.h"

namespace azimuth::sim {

namespace {

constexpr std::size_t kGrantorMachine = 0, kHolderMachine = 1;
// After so long, a member that was late gets leases again.
constexpr Time kLeasedAgainAfter = ms(1200);

// --- plans ---------------------------------------------------------------------------------------

// There are no sessions, because the floors of their writes would hide a stale replica.
void holders_and_a_sidecar(Plan& plan, Random& random) {
  plan.weather.delay = random.between(us(50), us(500));
  plan.sessions = 0;
  plan.write_every = ms(60);
  for (MachinePlan& machine : plan.machines) {
    machine.node.bootstrap_expect = static_cast<std::uint32_t>(plan.machines.size()) - 1;
    machine.node.zone = machine.node.id;
  }
  NodeSetup& sidecar = plan.machines.back().node;
  sidecar.member = sidecar.votes = false;
  sidecar.zone = plan.machines[kHolderMachine].node.zone;
}

// The first clock is 9 % faster than the others, where read leases allow 10 %. With an even seed, a
// grant is under way for longer than that margin.
void holders_with_slow_clocks(Plan& plan, Random& random) {
  holders_and_a_sidecar(plan, random);
  if (plan.seed % 2 == 0) plan.weather.delay = random.between(ms(6), ms(12));
  for (MachinePlan& machine : plan.machines) machine.clock.drift_ppm = -43'000;
  plan.machines[kGrantorMachine].clock.drift_ppm = 43'000;
}

// --- steps ---------------------------------------------------------------------------------------

bool put_primary_first(Stage& stage) {
  World& world = stage.world;
  if (stage.cast() && world.leader() != kGrantorMachine)
    world.node(kGrantorMachine).ask(Wish::Kind::kSwitchOver, world.name_of(kGrantorMachine));
  const auto leads = [&] { return world.open_primary() == kGrantorMachine && world.whole(); };
  expect_staged(world, stage.wait_for(seconds_of(10), leads), "the first machine leads");
  stage.origin = kGrantorMachine;
  return stage.going();
}

void cut_off_together(Stage& stage, const std::set<std::size_t>& machines) {
  for (const std::size_t each : machines) stage.world.trace(each, "is cut off");
  stage.world.network.sicken({.inside = machines, .cut_for = 1, .cut_every = 1});
}

void write_densely(Stage& stage, std::size_t origin, Time how_long) {
  for (const Time end = stage.now() + how_long; stage.going() && stage.now() < end;) {
    stage.world.writers.write(origin, true, 50);
    stage.pass(stage.world.random.between(ms(1), ms(12)));
  }
}

class QuorumClient : public ScriptedClient {
 public:
  QuorumClient(World& world, std::size_t machine) : ScriptedClient(world, machine) {
    ask({{"AZIMUTH", "DURABILITY", "quorum"}});
  }
};

// Reads `count` times, 10 ms apart. Returns how many of those reads a replica has answered.
std::uint64_t read_steadily(World& world, ScriptedClient& client, int count) {
  const std::uint64_t before = world.history.replica_reads();
  for (; count > 0; --count) {
    client.ask({ScriptedWrite::get()});
    world.pass(ms(10));
  }
  return world.history.replica_reads() - before;
}

// --- no read is stale ----------------------------------------------------------------------------

void holder_falls_behind(Stage& stage) {
  if (!put_primary_first(stage)) return;
  World& world = stage.world;
  world.start_chasers(1);
  for (int round = 0; round < 8 && stage.going(); ++round) {
    stage.pass(kLeasedAgainAfter + world.random.between(0, ms(20)));
    if (round % 2 == 0) {
      cut_off_together(stage, stage.faults.zone_of(kHolderMachine));
    } else {
      world.delay_stream(kHolderMachine, ms(100));
    }
    write_densely(stage, kGrantorMachine, ms(100));
    world.network.heal();
  }
}

// The holder is cut off with a lease that the next leader does not know of. That leader is either a
// new process of the same node, or the successor in a switchover.
void holder_misses_new_leader(Stage& stage) {
  World& world = stage.world;
  world.start_chasers(1);
  for (int round = 0; round < 3 && put_primary_first(stage); ++round) {
    stage.pass(kLeasedAgainAfter);
    cut_off_together(stage, stage.faults.zone_of(kHolderMachine));
    if (round < 2) {
      stage.faults.crash_node(kGrantorMachine, us(100));
    } else {
      (void)world.node(kGrantorMachine).switch_over(world.name_of(kHolderMachine + 1));
    }
    write_densely(stage, kGrantorMachine, ms(400));
    world.network.heal();
  }
}

// The holder goes on hearing the old leader, while the three other voters elect a new one.
void holder_stays_with_old_leader(Stage& stage) {
  if (!put_primary_first(stage)) return;
  World& world = stage.world;
  world.start_chasers(1);
  stage.pass(kLeasedAgainAfter);
  cut_off_together(stage, {kGrantorMachine, kHolderMachine, world.size() - 1});
  if (world.plan.seed % 2 == 0) stage.faults.pause_node(kGrantorMachine, ms(1500));
  expect_staged(world, stage.other_leads(kGrantorMachine), "the majority elects a leader");
  write_densely(stage, world.checker.last_leader(), ms(600));
}

// In each round one zone is sick, and then a machine fails or the primary moves.
void holders_in_sick_zones(Stage& stage) {
  World& world = stage.world;
  Random& random = world.random;
  const auto any_member = [&] { return random.below(world.size() - 1); };
  world.start_chasers(1);
  for (int round = 0; round < 3 && stage.cast(); ++round) {
    const std::set<std::size_t> zone = stage.faults.zone_of(any_member());
    stage.faults.sicken(zone, stage.faults.any_sickness(), seconds_of(2));
    write_densely(stage, any_member(), random.between(0, ms(200)));
    const std::size_t victim = any_member();
    if (random.chance(0.3)) {
      (void)world.node(victim).switch_over({});
    } else {
      stage.faults.any_of(victim, random.mostly_little(ms(1), seconds_of(2)));
    }
    write_densely(stage, any_member(), ms(100));
    stage.pass(seconds_of(2));
  }
}

// --- what leases cost ----------------------------------------------------------------------------

void leases_come_on_demand(Stage& stage) {
  if (!put_primary_first(stage)) return;
  World& world = stage.world;
  const std::size_t sidecar = world.size() - 1;
  for (const std::size_t machine : {kHolderMachine, sidecar}) {
    const std::uint64_t questions = world.node(kHolderMachine).lease_questions();
    ScriptedClient usual(world, machine);
    QuorumClient eventual(world, machine), fresh(world, machine);
    eventual.ask({{"AZIMUTH", "CONSISTENCY", "eventual"}});
    read_steadily(world, usual, 30);
    read_steadily(world, eventual, 30);
    expect_staged(world, world.node(kHolderMachine).lease_questions() == questions,
                  "other reads ask for no lease");
    expect_staged(world, read_steadily(world, fresh, 100) >= 90, "`quorum` reads stay in the zone");
    stage.pass(seconds_of(5));
  }
  expect_staged(world, world.node(kHolderMachine).lease_questions() > 0, "the member has asked");
  expect_staged(world, world.node(sidecar).lease_questions() == 0, "the sidecar has not asked");
}

void holder_delays_writes_once(Stage& stage) {
  if (!put_primary_first(stage)) return;
  World& world = stage.world;
  world.start_chasers(1);
  QuorumClient writer(world, kGrantorMachine);
  constexpr Time kUsualMax = ms(8), kAddedMax = ms(60), kFaultLasts = ms(1500);
  const std::vector<std::function<void()>> faults = {
      [&] { stage.faults.pause_node(kHolderMachine, kFaultLasts); },
      [&] { stage.faults.pause_redis(kHolderMachine, kFaultLasts); },
      [&] { stage.faults.crash_machine(kHolderMachine, kFaultLasts, false); },
      [&] { stage.faults.sicken({kHolderMachine}, Faults::Sickness::kDelay, kFaultLasts); }};
  for (const auto& begin_fault : faults) {
    if (!stage.cast()) return;
    stage.pass(kLeasedAgainAfter);
    begin_fault();
    Time added = 0;
    for (const Time end = stage.now() + kFaultLasts - ms(100);
         stage.going() && stage.now() < end;) {
      const Time sent = stage.now();
      expect_staged(world, writer.ask({ScriptedWrite(world).set()}) == "+OK\r\n", "writes succeed");
      added += std::max<Time>(stage.now() - sent - kUsualMax, 0);
      stage.pass(ms(10));
    }
    if (added > kAddedMax)
      world.fail(kHolderMachine, "I17", "has delayed writes by " + std::to_string(added) + " us");
    stage.pass(ms(100));
  }
}

// The primary's Redis stands still for longer than reads.lag_ms_max. One reader has a lease by
// then, and the other begins only later.
void reads_outlast_a_slow_command(Stage& stage) {
  if (!put_primary_first(stage)) return;
  World& world = stage.world;
  stage.set_writing(false);
  stage.pass(ms(500));
  const ScriptedWrite write(world);
  QuorumClient(world, kGrantorMachine).ask({write.set()});
  std::deque<QuorumClient> readers;
  for (const std::size_t machine : {kHolderMachine, world.size() - 1, kHolderMachine + 1})
    read_steadily(world, readers.emplace_back(world, machine), 5);
  stage.pass(seconds_of(3));
  read_steadily(world, readers[0], 5);
  read_steadily(world, readers[1], 5);

  stage.faults.pause_redis(kGrantorMachine, seconds_of(3));
  for (int round = 0; round < 40 && stage.going(); ++round) {
    for (std::size_t each = 0; each < (round < 30 ? 2U : 3U); ++each) {
      readers[each].send({ScriptedWrite::get()});
      expect_staged(world, write.is_shown_in(readers[each].receive(ms(20))), "reads go on");
    }
    stage.pass(ms(50));
  }
  stage.set_writing(true);
}

// Reads of all sizes begin before, while and after the last lease ends. Each must get its value.
void reads_wait_out_a_failover(Stage& stage) {
  if (!put_primary_first(stage)) return;
  World& world = stage.world;
  stage.set_writing(false);
  stage.pass(ms(500));
  const ScriptedWrite write(world);
  QuorumClient(world, kGrantorMachine).ask({write.set()});
  std::deque<QuorumClient> fresh, eventual;
  for (const std::size_t machine : {kHolderMachine, world.size() - 1}) {
    eventual.emplace_back(world, machine).ask({{"AZIMUTH", "CONSISTENCY", "eventual"}});
    read_steadily(world, eventual.back(), 5);
  }
  for (int i = 0; i < 16; ++i)
    read_steadily(world, fresh.emplace_back(world, i % 2 ? kHolderMachine : world.size() - 1), 2);

  stage.faults.crash_machine(kGrantorMachine, seconds_of(5), false);
  for (QuorumClient& client : fresh) {
    ScriptedClient::Command read(world.random.chance(0.5) ? 2 : 1000, std::string(kKeyNames[0]));
    read[0] = "MGET";
    client.send({read, ScriptedWrite::get()});
    stage.pass(world.random.between(0, ms(25)));
  }
  for (QuorumClient& client : eventual) {
    client.send({ScriptedWrite::get()});
    expect_staged(world, write.is_shown_in(client.receive(ms(20))), "`eventual` reads go on");
  }
  for (QuorumClient& client : fresh) {
    const std::string replies = client.receive();
    expect_staged(world,
                  replies.starts_with('*') && replies.ends_with(resp::bulk(value_of(write.id))),
                  "no read fails: " + replies.substr(0, 100));
  }
  stage.set_writing(true);
}

}  // namespace

std::vector<Scenario> fresh_scenarios() {
  return {
      {"holder_falls_behind", 4, holders_with_slow_clocks, holder_falls_behind},
      {"holder_misses_new_leader", 4, holders_and_a_sidecar, holder_misses_new_leader},
      {"holder_stays_with_old_leader", 6, holders_and_a_sidecar, holder_stays_with_old_leader},
      {"holders_in_sick_zones", 4, holders_and_a_sidecar, holders_in_sick_zones},
      {"leases_come_on_demand", 4, holders_and_a_sidecar, leases_come_on_demand},
      {"holder_delays_writes_once", 4, holders_and_a_sidecar, holder_delays_writes_once},
      {"reads_outlast_a_slow_command", 4, holders_and_a_sidecar, reads_outlast_a_slow_command},
      {"reads_wait_out_a_failover", 4, holders_and_a_sidecar, reads_wait_out_a_failover},
  };
}

}  // namespace azimuth::sim
