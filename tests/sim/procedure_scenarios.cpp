// Scenarios in which an operator's tasks overlap with each other or with faults. In a takeover, a
// new cluster replicates from an existing Redis (the source), and then elects its own primary to
// replace the source. `azimuth leave` dissolves a cluster into a plain Redis primary with replicas.
#include "tests/sim/procedure_scenarios.h"

#include "tests/sim/procedures.h"
#include "tests/sim/scripted_client.h"

namespace azimuth::sim {
namespace {

template <Procedure kFirst>
void with_any_other(Plan& plan, Random& random) {
  plan_procedures(plan, random, kFirst, any_procedure(random, kFirst));
}

template <Procedure kFirst, Procedure kSecond>
void with_both(Plan& plan, Random& random) {
  plan_procedures(plan, random, kFirst, kSecond);
}

void with_slow_copies(Plan& plan, Random& random) {
  plan_procedures(plan, random, Procedure::kRestore, Procedure::kSwitchover, true);
  plan.copies_take = seconds_of(1);
}

// Without an AOF no checkpoint is written, so the restored primary's offset stays 0.
void with_slow_copies_and_no_files(Plan& plan, Random& random) {
  with_slow_copies(plan, random);
  for (MachinePlan& machine : plan.machines) machine.redis.persistence = Persistence::kNone;
}

std::optional<std::size_t> await_leader_after(Stage& stage, std::uint64_t epoch) {
  std::optional<std::size_t> found;
  const auto leads = [&] {
    for (std::size_t i = 0; i < stage.world.size(); ++i) {
      if (const GroupView& view = stage.world.node(i).view(); view.leading && view.epoch > epoch)
        found = i;
    }
    return found.has_value();
  };
  stage.wait_for(seconds_of(15), leads, us(100));
  return found;
}

// In a takeover, the cluster's first primary dies before any node has recorded the ACL users of the
// source Redis. Those users must still be replicated afterwards.
void first_primary_dies(Stage& stage) {
  stage.world.procedures.play(stage, [&] {
    if (const auto first = await_leader_after(stage, 0))
      stage.faults.crash_node(*first, seconds_of(3));
  });
}

// In a takeover, the cluster's first primary copies the source's ACL users to its own Redis. Here
// that node restarts, and so copies the users a second time. Just before the second copy, an
// operator changes one of those users, and the request to record the change is delayed. The second
// copy must not undo an acknowledged change.
void users_change_at_takeover(Stage& stage) {
  World& world = stage.world;
  world.procedures.play(stage, [&] {
    const auto first = await_leader_after(stage, 0);
    if (!first) return;
    stage.faults.crash_node(*first, ms(10));
    if (!stage.wait_for(seconds_of(10), [&] { return world.leader().has_value(); }, us(100)))
      return;
    const config::Name user{config::Kind::kUser, "app"};
    world.operators.set((*first + 1) % 3, user);
    const auto has_run = [&] { return world.server(*first).users.table().at(user) != 0; };
    stage.wait_for(seconds_of(5), has_run, us(20));
    const Time usual = std::exchange(world.network.weather.delay, ms(150));
    stage.pass(ms(200));
    world.network.weather.delay = usual;
  });
}

// The last pod misses the message that commits the takeover, so it resumes replicating from the
// source Redis. A scale-down then removes that pod. Unless `kKeepsSource` is set, the source is
// lost in half of the seeds, and the pod cannot go back to it.
template <bool kKeepsSource>
void pod_leaves_during_takeover(Stage& stage) {
  World& world = stage.world;
  if (kKeepsSource) world.procedures.keep_source();
  world.procedures.play(stage, [&] {
    const auto has_caught_up = [&] { return world.procedures.caught_up().has_value(); };
    stage.wait_for(seconds_of(5), has_caught_up, us(20));
    const std::size_t last = world.procedures.replicas() - 1;
    for (std::size_t i = 0; i < last; ++i) stage.faults.cut_one_way(i, last, ms(2200));
    stage.pass(world.random.between(ms(2200), seconds_of(4)));
    const bool is_back = world.server(last).redis()->linked() && world.checker.elections() == 0;
    expect_staged(world, is_back || !kKeepsSource, "the pod follows the source, and nobody leads");
    world.procedures.begin(Procedure::kScaling, stage);
  });
}

// While a backup is being restored, a switchover moves the primary to the first member that has
// copied the restored data. Three other members still lack that data. The clients are paused until
// the switchover, which would otherwise wait until their `quorum` writes had reached more members.
void primary_moves_during_restore(Stage& stage) {
  stage.world.procedures.play(stage, [&] {
    stage.set_writing(false);
    stage.world.traffic.hushed = true;
    if (const auto restored = await_leader_after(stage, 100)) {
      Node& node = stage.world.node(*restored);
      stage.wait_for(seconds_of(5), [&] {
        node.switch_over("");
        return !node.view().leading;
      });
    }
    stage.world.traffic.hushed = false;
    stage.set_writing(true);
  });
}

// Checks that no `strong` read shows the restored data before enough members have a copy of it. The
// clients send no writes, so that the reads alone are tested.
void backup_is_read_at_once(Stage& stage) {
  stage.world.procedures.play(stage, [&] { stage.set_writing(false); });
}

// The same with a client at the restored member, whose `strong` read waits for the promotion.
void backup_is_awaited(Stage& stage) {
  World& world = stage.world;
  world.procedures.play(stage, [&] {
    stage.set_writing(false);
    world.traffic.hushed = true;
    if (const auto restored = await_leader_after(stage, 100)) {
      ScriptedClient client(world, *restored, ScriptedClient::Greeting::kNone);
      client.send({{"AZIMUTH", "CONSISTENCY", "strong"}, ScriptedWrite::get()});
      if (client.receive(ms(500)).find('$') != std::string::npos)
        world.fail(*restored, "I3", "a strong read shows restored data that has no copy");
    }
    world.traffic.hushed = false;
  });
}

void leave_follows_key_change(Stage& stage) {
  stage.world.procedures.play(stage, [&] {
    // Wait until the nodes no longer accept the cluster's previous secret key.
    stage.pass(seconds_of(16));
    stage.faults.crash_node(stage.world.random.below(3), ms(10));
    stage.pass(seconds_of(1));
    stage.cast();
    stage.world.procedures.begin(Procedure::kLeave, stage);
  });
}

// All nodes have agreed to `azimuth leave`, and the primary has decided to dissolve the cluster.
// The primary is cut off before the other nodes hear that decision. They must not elect another
// primary.
void primary_leaves_alone(Stage& stage) {
  World& world = stage.world;
  world.procedures.play(stage, [&] {
    const auto primary = world.leader();
    const auto has_left = [&] { return world.procedures.leaver().has_left(); };
    if (!primary || !stage.wait_for(seconds_of(10), has_left, us(20))) return;
    stage.faults.isolate(*primary, seconds_of(4));
    if (stage.other_leads(*primary, seconds_of(4)))
      world.fail(*primary, "I2", "has left as the primary, and the others elect another");
  });
}

}  // namespace

std::vector<Scenario> procedure_scenarios() {
  using enum Procedure;
  return {
      {"any_two_procedures", 6, any_two_procedures, run_procedures},
      {"takeover_and_another", 6, with_any_other<kTakeover>, run_procedures},
      {"restore_and_another", 6, with_any_other<kRestore>, run_procedures},
      {"leave_and_another", 6, with_any_other<kLeave>, run_procedures},
      {"first_primary_dies", 6, with_both<kTakeover, kSwitchover>, first_primary_dies},
      {"users_change_at_takeover", 6, with_both<kTakeover, kUsers>, users_change_at_takeover},
      {"pod_leaves_during_takeover", 6, with_both<kTakeover, kScaling>,
       pod_leaves_during_takeover<false>},
      {"pod_returns_to_source", 6, with_both<kTakeover, kScaling>,
       pod_leaves_during_takeover<true>},
      {"primary_moves_during_restore", 6, with_slow_copies, primary_moves_during_restore},
      {"backup_is_read_at_once", 6, with_slow_copies, backup_is_read_at_once},
      {"backup_is_awaited", 6, with_slow_copies_and_no_files, backup_is_awaited},
      {"leave_follows_key_change", 6, with_both<kKeyChange, kLeave>, leave_follows_key_change},
      {"primary_leaves_alone", 6, with_both<kLeave, kSwitchover>, primary_leaves_alone},
  };
}

}  // namespace azimuth::sim
