// Runs procedures, which are an operator's tasks with several steps (see procedures.h). One of them
// is the takeover: a new cluster replicates from an existing Redis (the source), and then elects
// its own primary to replace the source.
#include "tests/sim/procedures.h"

#include <algorithm>

#include "proxy/group/group.h"
#include "tests/sim/force.h"
#include "tests/sim/region_scenarios.h"
#include "tests/sim/scenarios.h"

namespace azimuth::sim {
namespace {

constexpr Time kProcedureEndsWithin = seconds_of(90);
constexpr Time kFormerKeysGoWithin = seconds_of(30);
constexpr const char* kOtherRegion = "far";

config::Name source_user() { return {config::Kind::kUser, "app"}; }

void must_end(Stage& stage, const std::function<bool()>& has_ended, const std::string& otherwise) {
  if (!stage.wait_for(kProcedureEndsWithin, has_ended) && stage.going())
    stage.world.fail(0, "liveness", otherwise + ": " + stage.world.why_not_whole());
}

}  // namespace

Procedure any_procedure(Random& random, std::optional<Procedure> first) {
  for (;;) {
    const auto drawn = static_cast<Procedure>(random.below(kProcedureNames.size()));
    if (!first || (drawn != *first && drawn != Procedure::kTakeover)) return drawn;
  }
}

void plan_procedures(Plan& plan, Random& random, Procedure first, Procedure second, bool five) {
  plan.procedures = {first, second};
  const auto has = [&](Procedure each) { return each == first || each == second; };
  five = five || has(Procedure::kRegionMove) || random.chance(0.3);
  const std::size_t members = five ? 5 : has(Procedure::kScaling) ? 4 : 3;
  plan.machines.resize(members + (random.chance(0.3) ? 1 : 0));
  plan.weather.delay = random.mostly_little(us(50), ms(5));
  plan.write_every = random.between(ms(20), ms(60));
  plan.sessions = 2;
  plan.has_strong_reads = true;
  plan.changes_members = false;
  plan.changes_users = has(Procedure::kUsers);
  plan.has_source = has(Procedure::kTakeover);
  plan.has_pods = has(Procedure::kScaling);
  if (has(Procedure::kRestore)) plan.copies_take = random.between(0, ms(1500));
  if (has(Procedure::kRegionMove)) plan.weather.far_round_trip = random.between(ms(5), ms(80));
  for (std::size_t i = 0; i < plan.machines.size(); ++i) {
    NodeSetup& node = plan.machines[i].node;
    node.member = node.votes = i < members;
    node.bootstrap_expect = static_cast<std::uint32_t>(members);
    if (plan.has_pods && node.member) node.id = kStatefulSet + ("-" + std::to_string(i));
    if (has(Procedure::kRegionMove) && i >= 2) node.region = kOtherRegion;
    plan.machines[i].redis.has_own_login = true;
  }
}

void any_two_procedures(Plan& plan, Random& random) {
  const Procedure first = any_procedure(random, {});
  plan_procedures(plan, random, first, any_procedure(random, first));
}

void run_procedures(Stage& stage) { stage.world.procedures.play(stage); }

bool Procedures::has(Procedure procedure) const {
  return std::ranges::count(world_.plan.procedures, procedure) != 0;
}

std::uint32_t Procedures::replicas() const {
  return world_.node(0).setup().bootstrap_expect - (away_ ? 1 : 0);
}

std::size_t Procedures::any_member() {
  return world_.random.below(world_.node(0).setup().bootstrap_expect);
}

// --- the course of a run -------------------------------------------------------------------------

void Procedures::play(Stage& stage, const std::function<void()>& course) {
  Random& random = world_.random;
  if (world_.plan.has_source) {
    world_.server(world_.source()).users.execute(command_that_sets(source_user(), 0));
    stage.pass(seconds_of(4));
  } else if (!stage.cast()) {
    return;
  }
  if (has(Procedure::kRestore) && random.chance(0.4)) stage.set_writing(false);
  begin(world_.plan.procedures[0], stage);
  course ? course() : draw_course(stage);
  stage.pass(seconds_of(5));
  stage.set_writing(true);
  stage.faults.heal();
  const auto have_ended = [&] {
    return !restorer_.under_way() && !leaver_.under_way() &&
           keys_changed_ == has(Procedure::kKeyChange) &&
           (!world_.plan.has_source || world_.checker.elections() > 0 || may_need_force(world_));
  };
  must_end(stage, have_ended, "a procedure does not end");
  stage.has_ended = leaver_.judge(stage);
  if (!stage.has_ended && away_) scale_up_again(stage);
}

// Starts the plan's second procedure and up to two faults, in random order. Each starts after the
// nodes have logged a random number of further events (`steps_`).
void Procedures::draw_course(Stage& stage) {
  Random& random = world_.random;
  if (world_.plan.procedures[0] == Procedure::kKeyChange && random.chance(0.5))
    // Wait until the nodes no longer accept the cluster's previous secret key.
    stage.pass(seconds_of(16));
  const std::uint64_t events = 1 + random.below(3), second = random.below(events);
  for (std::uint64_t event = 0; event < events && stage.going(); ++event) {
    const std::uint64_t step = steps_ + static_cast<std::uint64_t>(random.mostly_little(1, 60));
    const auto has_come = [&] { return steps_ >= step; };
    stage.wait_for(seconds_of(2), has_come, us(100));
    if (random.chance(0.4)) stage.pass(random.mostly_little(0, ms(1500)));
    event == second ? begin(world_.plan.procedures[1], stage) : break_something(stage);
  }
}

void Procedures::begin(Procedure procedure, Stage& stage) {
  Random& random = world_.random;
  const std::size_t asked = random.below(world_.size());
  world_.trace(asked, "procedure: " + std::string(name_of(kProcedureNames, procedure)));
  switch (procedure) {
    case Procedure::kSwitchover:
      world_.node(asked).ask(Wish::Kind::kSwitchOver,
                             random.chance(0.5) ? "" : world_.name_of(any_member()));
      return;
    case Procedure::kRestore:
      return restorer_.begin(any_member());
    case Procedure::kLeave:
      return leaver_.begin(asked);
    case Procedure::kTakeover:
      without_source_ = !keeps_source_ && random.chance(0.5);
      if (without_source_) {
        world_.server(world_.source()).pause(stage.now() + seconds_of(3600));
        // Stop checking the consistency of reads, because with --without-source the operator
        // accepts the loss of the source's last writes.
        world_.history.give_up();
      } else {
        world_.checker.expect_all_of_source();
      }
      return take_over();
    case Procedure::kScaling:
      return scale_down();
    case Procedure::kRegionMove:
      world_.members.ask(asked, Wish::Kind::kMoveToFewer, kOtherRegion);
      return;
    case Procedure::kKeyChange:
      return change_key(0);
    case Procedure::kPrefer:
      preferred_ = random.below(2);
      for (std::size_t i = 0; i < world_.size(); ++i)
        world_.node(i).set_prefer({world_.name_of(*preferred_)});
      return;
    case Procedure::kUsers:
      for (int change = 0; change < 3; ++change) world_.operators.any();
      return;
  }
}

void Procedures::break_something(Stage& stage) {
  Random& random = world_.random;
  const std::optional<std::size_t> leader = world_.leader();
  const std::size_t machine = leader && random.chance(0.4) ? *leader
                              : random.chance(0.6)         ? stepped_
                                                           : random.below(world_.size());
  const Time how_long = random.mostly_little(ms(20), seconds_of(5));
  if (random.chance(0.15)) stage.faults.any_slow_disks(how_long);
  switch (random.below(8)) {
    case 0:
      return stage.faults.crash_at_save(machine, how_long);
    case 1:
      return stage.faults.cut_links(machine, how_long);
    case 2:
      return stage.faults.fill_disk(machine, how_long);
    default:
      return stage.faults.any_of(machine, how_long);
  }
}

// --- the procedures that need no class of their own ----------------------------------------------

// Asks a random member to take over from the source Redis. The request is repeated every second
// until the cluster has elected its first leader.
void Procedures::take_over() {
  if (world_.checker.elections() > 0) return;
  const std::size_t asked = any_member();
  world_.node(asked).tell([this, asked](Group& group) {
    group.take_over({.without_source = without_source_},
                    [this, asked](const OperationResult& result) {
                      world_.say(asked, "takeover: " + result.text);
                    });
  });
  world_.scheduler.after(seconds_of(1), [this] { take_over(); });
}

// Gives the cluster's new secret key to the node on `machine`, and then to each node with a higher
// machine number, after random delays. The nodes are not restarted.
void Procedures::change_key(std::size_t machine) {
  keys_changed_ = machine == world_.size();
  if (keys_changed_) return;
  Node& node = world_.node(machine);
  const bool is_ready = is_away(machine) || (node.running() && !node.paused());
  if (is_ready) {
    SecretKey key;
    key.data()[0] = 1;
    node.set_key(keys_of(key));
    if (!node.running() || node.disk().room != Disk::Room::kEnough) leaver_.excuse_login(machine);
  }
  world_.scheduler.after(world_.random.between(ms(1), ms(500)),
                         [this, next = machine + (is_ready ? 1 : 0)] { change_key(next); });
}

// Kubernetes stops the last pod, and kills it after its grace period.
void Procedures::scale_down() {
  away_ = replicas() - 1;
  const auto kill = [this, pod = *away_] {
    if (away_ != pod) return;
    world_.node(pod).exit();
    world_.server(pod).kill();
  };
  const auto stop = [this, kill, pod = *away_] {
    world_.node(pod).prepare_to_stop();
    world_.scheduler.after(seconds_of(1), [this, pod] {
      if (away_ == pod) world_.node(pod).depart();
    });
    world_.scheduler.after(seconds_of(2), kill);
  };
  world_.node(*away_).tell([this, stop](Group& group) {
    const auto stop_soon = [this, stop] { world_.scheduler.after(0, stop); };
    if (!group.delay_stop(stop_soon)) stop_soon();
  });
  world_.scheduler.after(seconds_of(30), kill);
}

void Procedures::scale_up_again(Stage& stage) {
  const std::size_t pod = *away_;
  const auto is_removed = [&] {
    const std::optional<std::size_t> leader = world_.leader();
    return leader ? !world_.node(pod).running() &&
                        !world_.node(*leader).view().electorate.has(world_.name_of(pod))
                  : may_need_force(world_);
  };
  // The cluster must remove the stopped pod from its voters, with one exception. If that pod was
  // the primary during `azimuth leave`, the other members may be waiting for it, unable to elect a
  // leader. Azimuth's log then advises the operator to scale up again, which is done below.
  if (!stage.wait_for(kProcedureEndsWithin, is_removed) && stage.going() && !leaver_.awaits(pod))
    world_.fail(0, "liveness", "a pod beyond `replicas` keeps its vote: " + world_.why_not_whole());
  away_.reset();
  world_.start(pod);
}

// --- what must hold in the end -------------------------------------------------------------------

void Procedures::judge(Stage& stage) {
  if (has(Procedure::kRegionMove)) expect_move_to_end(stage);
  if (preferred_ && !has(Procedure::kSwitchover) && !has(Procedure::kRegionMove)) {
    const auto is_there = [&] { return world_.leader() == preferred_ && world_.whole(); };
    must_end(stage, is_there, "the primary is not where it is preferred");
  }
  const auto has_one_key = [&] {
    bool one = true;
    for (std::size_t i = 0; i < world_.size(); ++i) {
      world_.node(i).look(
          [&](Group& group) { one = one && group.keys().in_force()->accepted.size() == 1; });
    }
    return one;
  };
  if (!stage.wait_for(kFormerKeysGoWithin, has_one_key) && stage.going())
    world_.fail(0, "liveness", "a former key is still accepted");
  if (world_.plan.has_source && stage.going()) judge_takeover(stage);
}

// Checks that the ACL users copied from the source Redis are replicated like any others. A
// replica's Redis is restarted, and azimuth must recreate source_user() there.
void Procedures::judge_takeover(Stage& stage) {
  const auto has_user = [&](std::size_t machine) {
    return world_.server(machine).users.table().contains(source_user());
  };
  stage.pass(seconds_of(3));
  const auto cast = stage.cast();
  if (!cast || !has_user(cast->leader)) return;
  const std::size_t replica = cast->others[0];
  stage.faults.kill_redis(replica, ms(10));
  stage.pass(ms(20));
  if (!stage.wait_for(seconds_of(10), [&] { return has_user(replica); }) && stage.going())
    world_.fail(replica, "I12", "its Redis has restarted, and lacks a user of the source");
}

}  // namespace azimuth::sim
