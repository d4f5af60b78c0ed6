#include "tests/sim/region_scenarios.h"

#include <string>

#include "tests/sim/scripted_client.h"
#include "tests/sim/traffic/catalog.h"

namespace azimuth::sim {

namespace {

// Puts the first `first_count` machines into the region `first`, and the others into the region
// `second`.
void place_in_regions(Plan& plan, Random& random, const char* first, std::size_t first_count,
                      const char* second) {
  plan.changes_members = false;
  plan.weather.far_round_trip = random.between(ms(80), ms(600));
  for (std::size_t i = 0; i < plan.machines.size(); ++i) {
    NodeSetup& node = plan.machines[i].node;
    node.region = i < first_count ? first : second;
    node.zone = node.region + std::to_string(i % 3);
  }
}

// Whether the cluster is healthy, its primary is in `region`, and exactly the members in `region`
// vote.
bool is_primary_region(const World& world, const std::string& region) {
  const auto leader = world.leader();
  if (!leader || world.node(*leader).setup().region != region) return false;
  const Electorate& electorate = world.node(*leader).view().electorate;
  for (std::size_t i = 0; i < world.size(); ++i) {
    const NodeSetup& node = world.node(i).setup();
    if (!node.member || !world.node(i).running()) continue;
    if (electorate.has(node.id) != (node.region == region)) return false;
  }
  return world.running_are_whole();
}

void expect_primary_region(Stage& stage, const std::string& region) {
  const auto is_there = [&] { return is_primary_region(stage.world, region); };
  if (!stage.wait_for(seconds_of(60), is_there) && stage.going())
    stage.world.fail(0, "liveness", "the votes and the primary are not in " + region);
}

void ask_to_move(World& world, const std::string& region) {
  world.members.ask(world.random.below(world.size()), Wish::Kind::kMove, region);
}

// Moves the primary and the voting rights to the members in `region`. The request is retried,
// because the cluster refuses it while a distant member is briefly suspected of being down.
void move_region(Stage& stage, const std::string& region) {
  const auto is_recorded = [&] {
    const auto leader = stage.world.leader();
    return leader && stage.world.node(*leader).view().electorate.region == region;
  };
  for (int attempt = 0; attempt < 4; ++attempt) {
    ask_to_move(stage.world, region);
    if (stage.wait_for(seconds_of(5), is_recorded)) break;
  }
  expect_primary_region(stage, region);
}

const std::string& any_region(World& world) {
  return world.node(world.random.below(world.size())).setup().region;
}

// The primary's region crashes, is cut off, or sometimes stays healthy. Some seconds later, the
// operator declares it lost at a member in another region.
void lose_region(Stage& stage) {
  World& world = stage.world;
  const auto leader = world.leader();
  const std::string region = leader ? world.node(*leader).setup().region : any_region(world);
  const Time how_long = world.random.between(seconds_of(4), seconds_of(20));
  const std::uint64_t fate = world.random.below(10);
  if (fate < 5) stage.faults.cut_off_region(region, how_long);
  for (std::size_t i = 0; i < world.size() && fate > 5; ++i) {
    if (world.node(i).setup().region == region) stage.faults.crash_machine(i, how_long, false);
  }
  stage.pass(world.random.between(0, seconds_of(4)));
  std::size_t asked = world.random.below(world.size());
  while (world.node(asked).setup().region == region || !world.member(asked))
    asked = world.random.below(world.size());
  world.members.ask(asked, Wish::Kind::kLoseConfirmed, region);
  stage.pass(world.random.between(0, seconds_of(4)));
}

}  // namespace

void any_region_trouble(Stage& stage, Time how_long) {
  World& world = stage.world;
  if (world.plan.loses_region && world.random.chance(0.4)) return lose_region(stage);
  const std::string& region = any_region(world);
  if (world.random.chance(0.5)) return stage.faults.cut_off_region(region, how_long);
  world.members.ask(world.random.below(world.size()), Wish::Kind::kMoveToFewer, region);
}

void expect_move_to_end(Stage& stage) {
  World& world = stage.world;
  const auto has_ended = [&] {
    const auto leader = world.leader();
    if (!leader || world.members.has_open_wishes()) return false;
    const std::string& region = world.node(*leader).view().electorate.region;
    return region.empty() || is_primary_region(world, region);
  };
  if (!stage.wait_for(seconds_of(60), has_ended) && stage.going())
    world.fail(0, "liveness",
               "a move of the primary region does not end: " + world.why_not_whole());
}

void three_and_three_far_readers(Plan& plan, Random& random) {
  place_in_regions(plan, random, "eu", 3, "us");
  plan.weather.far_loss = random.chance(0.3) ? 0 : random.unit() * 0.05;
  plan.write_every = random.between(ms(30), ms(60));
  for (MachinePlan& each : plan.machines) {
    each.node.votes = each.node.region == "eu";
    each.node.bootstrap_expect = each.node.votes ? 3 : 0;
  }
}

// The slow link to the distant non-voters must cause no election, even when it is cut.
void far_readers(Stage& stage) {
  if (!stage.cast()) return;
  const std::uint64_t elections = stage.world.checker.elections();
  stage.pass(seconds_of(10));
  for (std::size_t voter = 0; voter < 3; ++voter) {
    for (std::size_t reader = 3; reader < 6; ++reader) stage.part(voter, reader);
  }
  stage.pass(seconds_of(5));
  stage.world.network.heal();
  stage.pass(seconds_of(5));
  if (stage.going() && stage.world.checker.elections() != elections)
    stage.world.fail(0, "calm", "an election, because of far readers");
}

// Moving the primary region to "us" must lose no acknowledged write. All nodes then restart with
// settings that still name the "eu" nodes as voters. The voters and the primary must stay in "us".
void region_moves(Stage& stage) {
  if (!stage.cast()) return;
  stage.world.checker.expect_no_loss({});
  move_region(stage, "us");
  stage.world.checker.stop_expecting();
  for (std::size_t i = 0; i < stage.world.size(); ++i) stage.faults.crash_node(i, ms(5));
  stage.pass(seconds_of(5));
  expect_primary_region(stage, "us");
}

void region_moves_under_faults(Stage& stage) {
  if (!stage.cast()) return;
  const Time end = stage.now() + seconds_of(12);
  stage.faults.set_end(end);
  ask_to_move(stage.world, "us");
  while (stage.going() && stage.now() < end) {
    stage.pass(stage.world.random.between(ms(100), seconds_of(3)));
    if (stage.now() < end) stage.faults.any();
    if (stage.world.random.chance(0.1)) ask_to_move(stage.world, "eu");
  }
  stage.faults.heal();
  // Add any removed members again, and stop repeating the operators' pending requests.
  stage.world.members.let_all_in();
  // Skip the final move if the cluster has not recovered, since the cluster may need an operator to
  // force an election. The checks at the end of the run cover that case.
  if (stage.cast()) move_region(stage, "us");
}

void far_readers_on_a_good_line(Plan& plan, Random& random) {
  three_and_three_far_readers(plan, random);
  plan.weather.far_round_trip = random.between(ms(80), ms(200));
  plan.weather.far_loss = 0;
}

// A distant client keeps adding to a watched transaction, so it is always owed a reply. That makes
// an ordinary switchover give up. A move of the primary region must go on, or both regions would
// keep their votes.
void busy_region_move(Stage& stage) {
  World& world = stage.world;
  const auto cast = stage.cast();
  if (!cast) return;
  ScriptedClient client(world, cast->others.back());
  client.ask({{"WATCH", std::string(kItemNames[0])}, {"MULTI"}});
  const auto primary_moves_within = [&](Time how_long) {
    return stage.wait_for(how_long, [&] {
      client.send({ScriptedWrite::get()});
      return world.leader().value_or(cast->leader) != cast->leader;
    });
  };
  primary_moves_within(ms(500));
  const bool has_begun = world.node(cast->leader).switch_over({}).empty();
  expect_staged(world, has_begun && !primary_moves_within(seconds_of(4)),
                "the client makes a switchover give up");
  ask_to_move(world, "us");
  if (!primary_moves_within(seconds_of(20)) && stage.going())
    return world.fail(cast->leader, "liveness", "a client keeps the primary in its old region");
  expect_primary_region(stage, "us");
}

// The two nodes with the lowest ids are in the region "us". The last machine does not vote.
void voters_in_two_regions(Plan& plan, Random& random) {
  place_in_regions(plan, random, "us", 2, "eu");
  plan.weather.far_round_trip = random.between(ms(80), ms(250));
  plan.sessions = 0;
  for (MachinePlan& each : plan.machines) each.node.bootstrap_expect = 6;
  plan.machines[5].node.votes = false;
}

// Checks that a failover prefers a replica in the old primary's region if all replicas have the
// same data. To keep the data the same, no write may run, so all writes are sent to a node that is
// down.
void primary_stays_in_its_region(Stage& stage) {
  World& world = stage.world;
  const auto cast = stage.cast();
  if (!cast) return;
  stage.origin = 5;
  stage.faults.crash_node(5, seconds_of(60));
  stage.pass(seconds_of(2));
  (void)world.node(cast->leader).switch_over(world.node(4).setup().id);
  if (!stage.wait_for(seconds_of(10), [&] { return world.leader() == 4U; })) return;
  stage.pass(seconds_of(4));
  stage.faults.crash_machine(4, seconds_of(60), false);
  if (stage.other_leads(4, seconds_of(10)) && world.node(*world.leader()).setup().region != "eu")
    world.fail(*world.leader(), "calm", "leads, though the last primary's region has its equals");
}

}  // namespace azimuth::sim
