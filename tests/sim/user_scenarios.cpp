#include "tests/sim/user_scenarios.h"

#include <algorithm>

#include "proxy/group/group.h"

namespace azimuth::sim {

namespace {

constexpr Time kAlikeWithin = seconds_of(25);
// The time within which azimuth must notice a change that was made directly at Redis. Azimuth polls
// Redis's ACL users every two seconds, and one more second is allowed as a margin.
constexpr Time kNoticedWithin = seconds_of(3);

config::Name user_named(const char* name) { return {config::Kind::kUser, name}; }

bool answered(Stage& stage, Time within = kAlikeWithin) {
  return stage.wait_for(within, [&] { return stage.world.operators.idle(); }, ms(1));
}

std::vector<std::size_t> replicas_of(Stage& stage, const Stage::Cast& cast) {
  std::vector<std::size_t> replicas = cast.others;
  std::erase_if(replicas, [&](std::size_t each) { return !stage.world.member(each); });
  return replicas;
}

void change_users(Plan& plan, Random& random) {
  plan.changes_users = true;
  plan.sessions = 0;
  plan.write_every = ms(100);
  const bool has_acl_file = random.chance(0.5);
  for (MachinePlan& machine : plan.machines) machine.redis.has_acl_file = has_acl_file;
}

// Restarts Redis, azimuth or the whole machine, either on one random machine or on all of them.
void restart_some(Stage& stage) {
  Random& random = stage.world.random;
  const std::uint64_t kind = random.below(3);
  const std::size_t one = random.below(stage.world.size());
  const bool all = random.chance(0.4);
  for (std::size_t machine = 0; machine < stage.world.size(); ++machine) {
    if (!all && machine != one) continue;
    const Time down = random.mostly_little(us(100), seconds_of(2));
    if (kind == 0) stage.faults.kill_redis(machine, down);
    if (kind == 1) stage.faults.crash_node(machine, down);
    if (kind == 2) stage.faults.crash_machine(machine, down, false);
  }
  stage.pass(seconds_of(2));
}

// Sets a user through azimuth, and then takes its rights away directly at each Redis.
void take_away_directly(Stage& stage) {
  World& world = stage.world;
  const config::Name user = user_named("eve");
  world.operators.set(world.random.below(world.size()), user);
  if (world.random.chance(0.3) && answered(stage)) world.operators.save(0);
  expect_alike(stage);
  const bool saves = world.random.chance(0.5), deletes = world.random.chance(0.3);
  const ChangeId id = world.operators.change_directly(user, deletes, saves);
  // Sometimes restart a Redis before azimuth has had time to notice the direct change. Redis then
  // loads a version of the user that azimuth has never seen, and azimuth must not overwrite that
  // version. Deletions are not tested this way, because a file without the user looks just like
  // Redis's original file.
  if (saves && !deletes && world.random.chance(0.7)) {
    world.user_checker.on_made_directly(user, id);
    stage.faults.kill_redis(world.random.below(world.size()), ms(50));
    stage.cast();
  }
  stage.pass(kNoticedWithin);
  world.user_checker.on_made_directly(user, id);
}

std::string why_not_alike(World& world) {
  const auto leader = world.leader();
  if (!leader || !world.operators.idle()) return "an operator is not answered";
  const auto digest_at = [&](std::size_t machine) {
    std::uint64_t digest = 0;
    world.node(machine).look([&](Group& group) { digest = group.config().record().digest(); });
    return digest;
  };
  std::vector<config::Note> notes;
  world.node(*leader).look([&](Group& group) { notes = group.config().notes(); });
  if (!notes.empty()) return notes.front().text;
  for (std::size_t i = 0; i < world.size(); ++i) {
    const Node& node = world.node(i);
    if (i == *leader || !node.running() || node.setup().sidecar()) continue;
    if (digest_at(i) != digest_at(*leader)) {
      return node.setup().id + " has another record";
    }
    if (!world.member(i)) continue;
    if (node.now() >= node.reads_until()) return node.setup().id + " may not answer reads";
    if (world.server(i).users.table() != world.server(*leader).users.table()) {
      return "nobody says that " + node.setup().id + " has other users or settings";
    }
  }
  return {};
}

}  // namespace

void with_users(Plan& plan, Random& random) {
  change_users(plan, random);
  plan.changes_members = false;
  plan.weather.delay = random.mostly_little(us(50), ms(10));
  const auto members = static_cast<std::uint32_t>(plan.machines.size()) - 1;
  for (MachinePlan& machine : plan.machines) machine.node.bootstrap_expect = members;
  plan.machines.back().node.member = plan.machines.back().node.votes = false;
}

void any_world_with_users(Plan& plan, Random& random) {
  change_users(plan, random);
  const Plan drawn = draw_plan(plan.seed, 0);
  plan.weather = drawn.weather;
  plan.disk_loss = drawn.disk_loss;
  for (MachinePlan& machine : plan.machines) {
    if (drawn.leases_differ) machine.node.lease = draw_lease(random);
  }
}

void expect_alike(Stage& stage) {
  World& world = stage.world;
  const auto alike = [&] { return world.user_checker.given_up() || why_not_alike(world).empty(); };
  if (stage.wait_for(kAlikeWithin, alike) || !stage.going()) return;
  const auto leader = world.leader();
  if (leader && world.operators.left_traces() &&
      why_not_alike(world).find(" differ") != std::string::npos) {
    world.operators.align(*leader);
    if (stage.wait_for(kAlikeWithin, alike) || !stage.going()) return;
  }
  world.fail(0, "liveness", "members are not alike: " + why_not_alike(world));
}

// Operators change ACL users, and processes restart during those changes or right after them.
void users_and_restarts(Stage& stage) {
  for (int round = 0; round < 4 && stage.cast(); ++round) {
    for (int change = 0; change < 4; ++change) stage.world.operators.any();
    answered(stage, stage.world.random.chance(0.5) ? kAlikeWithin : ms(20));
    restart_some(stage);
  }
}

// One replica has all the data, but cannot fetch a change of a user from the other nodes. A
// switchover to that replica follows, sometimes after the other replica has lost its disk. The new
// primary must not accept writes before it has the change.
void one_lacks_a_user(Stage& stage) {
  World& world = stage.world;
  const auto cast = stage.cast();
  if (!cast) return;
  const std::vector<std::size_t> replicas = replicas_of(stage, *cast);
  stage.faults.cut_links(replicas[0], seconds_of(6));
  world.operators.set(world.size() - 1, user_named("ann"));
  if (!answered(stage)) return;
  if (world.random.chance(0.5)) {
    stage.faults.cut_links(replicas[1], seconds_of(5));
    stage.faults.crash_machine(replicas[1], ms(1), true);
    world.network.weather.loss = 0.1;
    stage.pass(seconds_of(2));
  }
  world.node(cast->leader).switch_over(world.node(replicas[0]).setup().id);
  stage.pass(seconds_of(6));
}

// An operator changes a user while the replicas' disks are full. The change reaches every Redis,
// but only the leader saves it to disk. Then the leader dies, the replicas' azimuths restart, and
// one replica's Redis restarts too. These faults can lose the change, so azimuth must not have
// acknowledged it.
void user_is_on_one_disk(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  const std::vector<std::size_t> replicas = replicas_of(stage, *cast);
  for (const std::size_t each : replicas) stage.faults.fill_disk(each, seconds_of(1));
  stage.world.operators.set(stage.world.random.below(stage.world.size()), user_named("ann"));
  answered(stage, ms(900));
  stage.faults.crash_machine(cast->leader, seconds_of(8), false);
  for (const std::size_t each : replicas) stage.faults.crash_node(each, seconds_of(1));
  if (!stage.other_leads(cast->leader) || !stage.cast()) return;
  stage.faults.kill_redis(stage.world.random.pick(replicas), ms(100));
  stage.pass(seconds_of(3));
}

void user_is_changed_directly(Stage& stage) {
  if (!stage.cast()) return;
  take_away_directly(stage);
  for (int round = 0; round < 3 && stage.going(); ++round) {
    restart_some(stage);
    stage.cast();
  }
}

void chaos_with_users(Stage& stage) {
  World& world = stage.world;
  if (world.random.chance(0.3)) take_away_directly(stage);
  const Time end = stage.now() + seconds_of(25);
  stage.faults.set_end(end);
  while (stage.going() && stage.now() < end) {
    if (world.random.chance(0.8)) world.operators.any();
    // Wait only a few network round trips, so that most faults hit while the change is still under
    // way.
    stage.pass(world.random.mostly_little(0, 10 * (world.network.weather.delay + ms(1))));
    const std::size_t machine = world.random.below(world.size());
    const std::uint64_t kind = world.random.below(10);
    if (kind == 0) {
      stage.faults.cut_links(machine, world.random.between(0, seconds_of(6)));
    } else if (kind < 3 && world.plan.changes_members) {
      world.members.any();
    } else if (kind < 8) {
      stage.faults.any();
    } else if (world.plan.machines[machine].joins_late) {
      world.start(machine);
    }
    stage.pass(world.random.mostly_little(ms(20), seconds_of(4)));
  }
}

}  // namespace azimuth::sim
