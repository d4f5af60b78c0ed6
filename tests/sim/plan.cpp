#include "tests/sim/plan.h"

#include <algorithm>
#include <array>

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

namespace {

// Offsets of clocks are far apart, so that one node's instant used on another shows at once.
NodeClock draw_clock(Random& random) {
  return {random.between(1'000, 1'000'000'000), random.between(-10'000, 10'000)};
}

MachinePlan draw_machine(Random& random, std::size_t index, Persistence persistence) {
  MachinePlan machine;
  machine.node.id = std::string(1, static_cast<char>('a' + index % 26)) + std::to_string(index);
  machine.node.zone = "z" + std::to_string(index % 3);
  machine.clock = draw_clock(random);
  machine.redis.persistence = persistence;
  machine.redis.boots_fenced = random.chance(0.7);
  return machine;
}

NetworkWeather draw_weather(Random& random, Trouble trouble) {
  NetworkWeather weather;
  weather.delay = random.mostly_little(us(50), ms(20));
  weather.jitter = random.mostly_little(us(50), ms(10));
  if (trouble == Trouble::kMild) {
    weather.jitter = ms(50);
    weather.loss = 0.1;
    weather.duplicate = 0.02;
  } else if (trouble == Trouble::kChaos) {
    weather.loss = random.chance(0.5) ? 0 : random.unit() * 0.15;
    weather.duplicate = random.chance(0.5) ? 0 : 0.05;
    weather.straggle = random.chance(0.5) ? 0 : 0.02;
  }
  return weather;
}

// In some of the worlds several of a zone, or two regions: there replicas feed from each other.
// (Drawn apart, so that all else of a seed is what it was before there were such.)
void place_in_zones(Plan& plan) {
  Random random(plan.seed * 2 + 2);
  const std::size_t zones = std::array<std::size_t, 4>{1, 2, 2, 3}[random.below(4)];
  const bool regions = random.chance(0.3);
  for (std::size_t i = 0; i < plan.machines.size(); ++i) {
    const std::size_t zone = random.chance(0.2) ? random.below(zones) : i % zones;
    plan.machines[i].node.zone = "z" + std::to_string(zone);
    if (regions && zone == 1) plan.machines[i].node.region = "far";
  }
}

// Most seeds keep each default. These draws have their own generator, so they shift no other draw.
void write_settings(Plan& plan) {
  Random random(plan.seed * 5 + 0x5e77);
  plan.merges_all = random.chance(0.3);
  plan.limits_silence = random.chance(0.4);
}

Plan draw_one_site(std::uint64_t seed, unsigned nodes) {
  Random random(seed * 2 + 1);
  Plan plan;
  plan.seed = seed;
  const std::uint64_t kind = random.below(100);
  plan.trouble = kind < 4    ? Trouble::kCalm
                 : kind < 12 ? Trouble::kMild
                 : kind < 40 ? Trouble::kSingle
                             : Trouble::kChaos;
  plan.weather = draw_weather(random, plan.trouble);
  const Persistence persistence = static_cast<Persistence>(random.below(3));
  std::size_t members = std::vector<std::size_t>{3, 3, 3, 3, 2, 5, 4, 1}[random.below(8)];
  std::size_t witnesses = members == 2 || random.chance(0.15) ? 1 : 0;
  if (nodes > 0) {
    members = nodes;
    witnesses = 0;
  }
  for (std::size_t i = 0; i < members + witnesses; ++i) {
    MachinePlan machine = draw_machine(random, i, persistence);
    machine.node.bootstrap_expect = static_cast<std::uint32_t>(members);
    machine.node.member = i < members;
    machine.joins_late = i >= members && random.chance(0.3);
    plan.machines.push_back(machine);
  }
  if (nodes == 0 && random.chance(0.2)) {
    plan.machines.push_back(draw_machine(random, plan.machines.size(), persistence));
    // With 1 it would make a group of its own.
    plan.machines.back().node.bootstrap_expect =
        std::max<std::uint32_t>(static_cast<std::uint32_t>(members), 2);
    plan.machines.back().joins_late = true;
  }
  if (nodes == 0 && random.chance(0.15)) {
    plan.machines.push_back(draw_machine(random, plan.machines.size(), persistence));
    plan.machines.back().node.bootstrap_expect = static_cast<std::uint32_t>(members);
    plan.machines.back().node.member = plan.machines.back().node.votes = false;
  }
  if (nodes == 0) place_in_zones(plan);
  if (random.chance(0.3)) plan.write_bytes_most = 50'000;
  plan.write_every = random.between(ms(5), ms(60));
  // Who is alone and loses its disk knows of no group, and makes another one.
  if (random.chance(0.2) && members > 1) plan.disk_loss = 0.3;
  if (plan.trouble == Trouble::kMild) plan.trouble_for = seconds_of(60);
  plan.changes_members = plan.trouble == Trouble::kChaos && random.chance(0.3);
  write_settings(plan);
  return plan;
}

void vary_disks_and_leases(Plan& plan) {
  Random random(plan.seed * 3 + 0x5eed);
  const bool faulty = plan.trouble == Trouble::kSingle || plan.trouble == Trouble::kChaos;
  plan.tries_disks = faulty && random.chance(0.6);
  plan.empties = random.chance(0.25);
  plan.leases_differ = faulty && !plan.has_far_regions && random.chance(0.25);
  plan.has_strong_reads = random.chance(0.5);
  const bool unlike = plan.tries_disks && random.chance(0.25);
  const bool append_only = plan.tries_disks && random.chance(0.4);
  const Time rewrites_take = random.chance(0.5) ? ms(200) : seconds_of(8);
  for (MachinePlan& machine : plan.machines) {
    if (append_only) machine.redis.persistence = Persistence::kAof;
    if (unlike) machine.redis.persistence = static_cast<Persistence>(random.below(3));
    machine.redis.rewrite_takes = random.between(0, rewrites_take);
    if (plan.leases_differ) machine.node.lease = draw_lease(random);
  }
  plan.has_gray_faults = faulty && random.chance(0.5);
  const bool fsyncs_always = random.chance(0.3);
  for (MachinePlan& machine : plan.machines) machine.redis.fsyncs_always = fsyncs_always;
  plan.refuses_checkpoints = random.chance(0.15);
  const bool is_visible = random.chance(0.5);
  for (MachinePlan& machine : plan.machines) machine.redis.is_visible = is_visible;
}

// These draws have their own generator too. An operator runs each Redis that keeps no files.
void draw_starters(Plan& plan) {
  Random random(plan.seed * 7 + 0x57a7);
  const RunBy run_by =
      random.pick(std::vector{RunBy::kAzimuth, RunBy::kAzimuth, RunBy::kChart, RunBy::kOperator});
  const bool saves = run_by == RunBy::kChart || random.chance(0.5);
  const bool adds_aofs = random.chance(0.4);
  for (MachinePlan& machine : plan.machines) {
    RedisSetup& redis = machine.redis;
    if (run_by == RunBy::kOperator || redis.persistence == Persistence::kNone) continue;
    plan.restarts_often = true;
    redis.run_by = run_by;
    redis.boots_fenced = true;
    redis.saves_beside_aof = saves;
    machine.gains_aof = adds_aofs && redis.persistence == Persistence::kRdb;
  }
}

}  // namespace

Duration draw_lease(Random& random) {
  return milliseconds(random.pick(std::vector<std::int64_t>{500, 1000, 1000, 2500}));
}

std::string_view to_string(Trouble trouble) {
  switch (trouble) {
    case Trouble::kCalm:
      return "calm";
    case Trouble::kMild:
      return "mild";
    case Trouble::kSingle:
      return "single";
    case Trouble::kChaos:
      return "chaos";
    case Trouble::kStaged:
      return "staged";
  }
  return "?";
}

void add_far_regions(Plan& plan) {
  Random random(~plan.seed);
  plan.has_far_regions = true;
  plan.loses_region = plan.trouble == Trouble::kChaos && random.chance(0.6);
  plan.weather.far_round_trip = random.chance(0.2) ? ms(600) : random.between(ms(80), ms(600));
  plan.weather.far_loss = std::clamp(random.unit() * 0.1 - 0.025, 0.0, 0.05);
  plan.write_every = random.between(ms(30), ms(60));
  for (MachinePlan& machine : plan.machines) machine.node.region = NodeSetup().region;
  const Persistence persistence = plan.machines[0].redis.persistence;
  const auto add = [&](const std::string& region, std::uint64_t readers) {
    const std::uint64_t sidecars = random.below(2);
    for (std::uint64_t i = 0; i < readers + sidecars; ++i) {
      MachinePlan machine = draw_machine(random, plan.machines.size(), persistence);
      machine.node.region = region;
      machine.node.zone = region + std::to_string(random.below(2));
      machine.node.bootstrap_expect = 0;
      machine.node.member = i < readers;
      machine.node.votes = false;
      plan.machines.push_back(machine);
    }
  };
  add("us", std::array<std::uint64_t, 4>{1, 2, 3, 3}[random.below(4)]);
  if (random.chance(0.3)) add("ap", 1);
}

void prefer_quorum(Plan& plan) {
  plan.prefers_quorum = true;
  for (MachinePlan& machine : plan.machines) machine.node.durability = Durability::kQuorum;
}

void draw_durability(Plan& plan) {
  Random random(plan.seed * 11 + 0xd07a);
  if (!random.chance(0.4)) return;
  prefer_quorum(plan);
  plan.turns_async = random.chance(0.5);
  for (MachinePlan& machine : plan.machines) {
    if (plan.turns_async && machine.node.sidecar() && !random.chance(0.5))
      machine.node.durability.reset();
  }
}

void draw_values(Plan& plan) {
  Random random(plan.seed * 13 + 0xc0f6);
  if (plan.prefers_quorum || !random.chance(0.5)) return;
  plan.changes_values = true;
  // A single member has nobody to give a second copy to.
  const bool has_copies = plan.machines[0].node.bootstrap_expect > 1;
  const bool begins_with_quorum = has_copies && random.chance(0.2);
  for (MachinePlan& machine : plan.machines) {
    if (begins_with_quorum && machine.node.member)
      machine.node.initial_durability = InitialDurability::kQuorum;
    if (random.chance(0.15))
      machine.node.durability = random.chance(0.7) ? Durability::kAsync : Durability::kQuorum;
  }
}

Plan draw_plan(std::uint64_t seed, unsigned nodes) {
  Plan plan = draw_one_site(seed, nodes);
  if (nodes == 0 && seed % 10 == 8) add_far_regions(plan);
  vary_disks_and_leases(plan);
  draw_starters(plan);
  return plan;
}

// A bare stage: nothing goes wrong but what the scenario does.
Plan draw_plan(std::uint64_t seed, const Scenario& scenario) {
  Plan plan = draw_one_site(seed, scenario.members);
  Random random(seed * 2 + 1);
  plan.trouble = Trouble::kStaged;
  plan.scenario = &scenario;
  plan.weather = {};
  plan.disk_loss = 0;
  plan.write_bytes_most = 200;
  plan.write_every = random.between(ms(5), ms(20));
  scenario.prepare(plan, random);
  return plan;
}

std::string describe(const Plan& plan) {
  std::string text =
      plan.scenario != nullptr ? plan.scenario->name : to_string(plan.trouble).data();
  text += ",";
  for (const MachinePlan& machine : plan.machines) {
    text += " " + machine.node.id;
    if (!machine.node.member) text += machine.node.votes ? "(witness)" : "(sidecar)";
    if (plan.has_far_regions) text.append("@").append(machine.node.region);
    if (machine.joins_late) text += "(late)";
  }
  for (const Procedure each : plan.procedures) text.append(", ").append(name_of(kProcedureNames, each));
  if (plan.changes_members) text += ", members change";
  if (plan.merges_all) text += ", all keys are merged";
  if (plan.prefers_quorum) text += plan.turns_async ? ", mostly quorum" : ", only quorum";
  if (plan.changes_values) text += ", values change";
  if (plan.limits_silence) text += ", silence is limited";
  if (plan.machines[0].redis.is_visible) text += ", processes are visible";
  if (plan.tries_disks) text += ", disks are tried";
  if (plan.has_gray_faults) text += ", gray faults";
  if (plan.empties) text += ", keys are deleted";
  if (plan.leases_differ) text += ", leases differ";
  if (plan.refuses_checkpoints) text += ", checkpoints are refused";
  text += ", persistence";
  for (const MachinePlan& machine : plan.machines) {
    const Persistence persistence = machine.redis.persistence;
    if (!machine.node.member) continue;
    text += persistence == Persistence::kNone  ? " none"
            : persistence == Persistence::kRdb ? " rdb"
            : machine.redis.fsyncs_always      ? " always"
                                               : " aof";
    if (machine.gains_aof) text += "+aof";
    if (machine.redis.run_by == RunBy::kAzimuth) text += "(azimuth)";
    if (machine.redis.run_by == RunBy::kChart) text += "(chart)";
  }
  text += ", delay " + std::to_string(plan.weather.delay) + "+" +
          std::to_string(plan.weather.jitter) + " us, loss " +
          std::to_string(static_cast<int>(plan.weather.loss * 100)) + " %";
  if (plan.weather.far_round_trip == 0) return text;
  text += ", between regions " + std::to_string(plan.weather.far_round_trip / 1000) + " ms and " +
          std::to_string(static_cast<int>(plan.weather.far_loss * 100)) + " %";
  return text;
}

}  // namespace azimuth::sim
