#include "tests/sim/scenarios.h"

#include <algorithm>

#include "tests/sim/absence_scenarios.h"
#include "tests/sim/account_scenarios.h"
#include "tests/sim/busy_scenarios.h"
#include "tests/sim/client_scenarios.h"
#include "tests/sim/defect_scenarios.h"
#include "tests/sim/disk_scenarios.h"
#include "tests/sim/fresh_scenarios.h"
#include "tests/sim/gray_scenarios.h"
#include "tests/sim/habit_scenarios.h"
#include "tests/sim/lost_scenarios.h"
#include "tests/sim/member_scenarios.h"
#include "tests/sim/procedure_scenarios.h"
#include "tests/sim/region_scenarios.h"
#include "tests/sim/return_scenarios.h"
#include "tests/sim/split_scenarios.h"
#include "tests/sim/stale_scenarios.h"
#include "tests/sim/start_scenarios.h"
#include "tests/sim/subscriber_scenarios.h"
#include "tests/sim/tree_scenarios.h"
#include "tests/sim/user_scenarios.h"
#include "tests/sim/values_scenarios.h"

namespace azimuth::sim {

std::optional<Stage::Cast> Stage::cast() {
  if (!wait_for(seconds_of(20), [this] { return world.leader() && world.running_are_whole(); }))
    return std::nullopt;
  pass(ms(700));  // until all are known to be in sync
  const auto leader = world.leader();
  if (!leader) return std::nullopt;
  Cast found;
  found.leader = *leader;
  for (std::size_t i = 0; i < world.size(); ++i) {
    if (i != *leader && world.node(i).running()) found.others.push_back(i);
  }
  return found;
}

bool Stage::other_leads(std::size_t than, Time within) {
  const auto leads = [&] {
    const auto leader = world.leader();
    return leader && *leader != than && world.node(*leader).view().leader_ready;
  };
  return wait_for(within, leads, ms(1));
}

void Stage::part(std::size_t a, std::size_t b, bool is_cut) {
  world.network.cut(a, b, is_cut);
  world.network.cut(b, a, is_cut);
}

void Stage::isolate(std::size_t machine, bool is_cut) {
  for (std::size_t other = 0; other < world.size(); ++other) {
    if (other != machine) part(machine, other, is_cut);
  }
}

namespace {

void near(Plan& plan, Random& random) { plan.weather.delay = random.between(us(50), ms(1)); }

void far(Plan& plan, Random& random) { plan.weather.delay = random.between(ms(15), ms(40)); }

// The stream to a replica is now ahead of an answer to its node, now behind it.
void far_and_uneven(Plan& plan, Random& random) {
  far(plan, random);
  plan.weather.jitter = ms(20);
}

// The last is a sidecar in a zone of its own.
void near_with_many_sessions(Plan& plan, Random& random) {
  near(plan, random);
  plan.sessions = 12;
  for (MachinePlan& machine : plan.machines) machine.node.bootstrap_expect = 3;
  NodeSetup& sidecar = plan.machines.back().node;
  sidecar.member = sidecar.votes = false;
  sidecar.zone = "apart";
}

void near_without_disks(Plan& plan, Random& random) {
  near(plan, random);
  for (MachinePlan& machine : plan.machines) machine.redis.persistence = Persistence::kNone;
}

template <bool kMerges>
void near_and_audited(Plan& plan, Random& random) {
  near(plan, random);
  plan.merges_all = kMerges;
  plan.audits_merges = true;
}

// Each has an append-only file or an RDB file.
void unlike_disks(Plan& plan, Random& random) {
  near(plan, random);
  for (MachinePlan& machine : plan.machines)
    machine.redis.persistence = random.below(2) == 0 ? Persistence::kRdb : Persistence::kAof;
}

void all_append_only_and_a_reader(Plan& plan, Random& random) {
  near(plan, random);
  for (MachinePlan& machine : plan.machines) {
    machine.redis.persistence = Persistence::kAof;
    machine.node.bootstrap_expect = static_cast<std::uint32_t>(plan.machines.size()) - 1;
  }
  plan.machines.back().node.votes = false;
}

// Three members, a witness, and a member that joins late.
void append_only_and_a_newcomer(Plan& plan, Random& random) {
  near(plan, random);
  for (MachinePlan& machine : plan.machines) {
    machine.redis.persistence = Persistence::kAof;
    machine.node.bootstrap_expect = 3;
  }
  plan.write_every = ms(80);
  plan.machines[3].node.member = false;
  plan.machines[4].joins_late = true;
}

void far_and_two_join_late(Plan& plan, Random& random) {
  far(plan, random);
  for (MachinePlan& machine : plan.machines) machine.node.bootstrap_expect = 3;
  for (std::size_t i = 3; i < plan.machines.size(); ++i) plan.machines[i].joins_late = true;
}

void leader_dies(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  stage.faults.crash_machine(cast->leader, seconds_of(4), false);
  stage.other_leads(cast->leader);
  stage.pass(seconds_of(1));
}

void full_disk_at_an_election(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  for (const std::size_t each : cast->others) stage.faults.fill_disk(each, seconds_of(3));
  stage.faults.crash_node(cast->leader, seconds_of(4));
  stage.pass(seconds_of(4));
}

void leader_is_cut_off(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  stage.isolate(cast->leader);
  stage.pass(seconds_of(3));
}

// The leader takes writes while it is cut off, and returns with them after a failover.
void leader_returns_with_a_tail(Stage& stage) {
  World& world = stage.world;
  const auto cast = stage.cast();
  if (!cast) return;
  stage.origin = cast->leader;
  stage.isolate(cast->leader);
  stage.other_leads(cast->leader);
  stage.origin.reset();
  stage.pass(seconds_of(1));
  stage.isolate(cast->leader, false);
  const bool merges = world.plan.merges();
  const auto is_done = [&] { return merges ? world.merges.has_merged() : world.merges.has_filed(); };
  if (!stage.wait_for(seconds_of(15), is_done) && stage.going())
    world.fail(cast->leader, "I10", merges ? "merges nothing" : "sets nothing aside");
}

// One follower has not heard from the leader for a while when the leader's node dies.
void one_lags(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  const std::size_t laggard = stage.world.random.pick(cast->others);
  stage.part(cast->leader, laggard);
  stage.pass(ms(700));
  stage.faults.crash_node(cast->leader, seconds_of(4));
  stage.other_leads(cast->leader);
  stage.pass(ms(500));
}

// ... and the Redis of the other one restarts with nothing at that moment.
void one_lags_and_one_forgets(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  stage.part(cast->leader, cast->others[0]);
  stage.pass(ms(700));
  stage.faults.kill_redis(cast->others[1], ms(1));
  stage.faults.crash_node(cast->leader, seconds_of(4));
  stage.pass(seconds_of(3));
}

// The old leader has written more in an epoch that is over than the new one in its own, and comes
// back as the new one goes.
void longer_history_of_an_old_epoch(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  stage.origin = cast->leader;
  stage.write_bytes_most = 50'000;
  stage.isolate(cast->leader);
  if (!stage.other_leads(cast->leader)) return;
  const std::size_t next = *stage.world.leader();
  stage.origin = next;
  stage.write_bytes_most = 0;
  const std::uint64_t acked = stage.world.checker.quorum_acked();
  stage.wait_for(seconds_of(2), [&] { return stage.world.checker.quorum_acked() > acked; });
  stage.faults.crash_node(next, seconds_of(4));
  stage.isolate(cast->leader, false);
  stage.pass(seconds_of(3));
}

// The leader's process stands still while the grants come in, and is cut off when it wakes.
void grants_wait_in_the_socket(Stage& stage) {
  for (int round = 0; round < 4 && stage.going(); ++round) {
    const auto cast = stage.cast();
    if (!cast) return;
    stage.pass(stage.world.random.between(0, ms(200)));
    stage.faults.pause_node(cast->leader, ms(800));
    stage.pass(ms(100));
    stage.isolate(cast->leader);
    stage.pass(seconds_of(2));
    stage.isolate(cast->leader, false);
  }
}

// And nobody should help it: the leader is not to hear of it if somebody does.
void one_does_not_hear_the_leader(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  const std::size_t other = cast->others[1];
  stage.part(cast->leader, cast->others[0]);
  const std::uint64_t before = stage.world.node(other).state()->promised;
  const auto helps = [&] { return stage.world.node(other).state()->promised > before; };
  if (stage.wait_for(seconds_of(3), helps, ms(1))) stage.part(cast->leader, other);
  stage.pass(seconds_of(1));
}

// The other one restarts, and might help it to an election.
void one_is_deaf_and_one_restarts(Stage& stage) {
  for (int round = 0; round < 3 && stage.going(); ++round) {
    const auto cast = stage.cast();
    if (!cast) return;
    stage.part(cast->leader, cast->others[0]);
    stage.pass(ms(1300) + stage.world.random.between(0, ms(400)));
    stage.faults.crash_node(cast->others[1], ms(1));
    stage.part(cast->leader, cast->others[1]);
    stage.pass(seconds_of(2));
    stage.world.network.heal();
  }
}

void redis_restarts_empty(Stage& stage) {
  for (int round = 0; round < 8 && stage.going(); ++round) {
    const auto cast = stage.cast();
    if (!cast) return;
    if (round % 2 == 1) stage.world.server(cast->leader).kill(ms(400));
    stage.faults.kill_redis(cast->leader, us(100));
    stage.pass(ms(500));
  }
}

// Two that do not hear each other begin at one moment, and ask the same voters.
void two_coordinators(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  stage.faults.crash_machine(cast->leader, seconds_of(4), false);
  stage.part(cast->others[0], cast->others[1]);
  stage.pass(seconds_of(3));
}

// Who helped a leader into office loses its disk, and then hears only the leader before.
void disk_is_lost_after_a_promise(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  stage.isolate(cast->leader);
  if (!stage.other_leads(cast->leader)) return;
  const std::size_t next = *stage.world.leader();
  const std::size_t voter = cast->others[0] == next ? cast->others[1] : cast->others[0];
  stage.part(next, voter);
  stage.part(cast->leader, voter, false);
  stage.faults.crash_machine(voter, ms(1), true);
  stage.pass(seconds_of(2));
}

// One voter is away and two members join; the first of them dies as it becomes a voter.
void two_join(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  World& world = stage.world;
  stage.faults.crash_machine(cast->others[0], seconds_of(8), false);
  for (std::size_t i = 0; i < world.size(); ++i) {
    if (world.plan.machines[i].joins_late) world.start(i);
  }
  const auto joined = [&]() -> const Electorate* {
    const GroupState* state = world.node(cast->leader).state();
    return state != nullptr && state->electorate.voters.size() == 4 ? &state->electorate : nullptr;
  };
  if (!stage.wait_for(
          seconds_of(8), [&] { return joined() != nullptr; }, ms(1)))
    return;
  for (const std::string& voter : joined()->voters) {
    const std::size_t index = world.index_of(voter);
    if (world.plan.machines[index].joins_late) stage.faults.crash_node(index, seconds_of(4));
  }
  stage.pass(seconds_of(2));
}

// To one that has not heard the leader for a moment, and hears it again in the middle.
void hand_overs(Stage& stage) {
  for (int round = 0; round < 5 && stage.going(); ++round) {
    const auto cast = stage.cast();
    if (!cast) return;
    const std::size_t successor = stage.world.random.pick(cast->others);
    stage.world.checker.expect_no_loss({});
    stage.part(cast->leader, successor);
    stage.pass(ms(80));
    (void)stage.world.node(cast->leader).switch_over(stage.world.node(successor).setup().id);
    stage.pass(stage.world.random.between(ms(5), ms(100)));
    stage.part(cast->leader, successor, false);
    stage.other_leads(cast->leader, seconds_of(3));
  }
  stage.world.checker.stop_expecting();
}

// Every process ends at one moment, when a replica has not kept up, and they come back in any
// order. Nobody is asked, and what the leader's disk held is there.
void power_cut(Stage& stage) {
  World& world = stage.world;
  for (int round = 0; round < 3 && stage.going(); ++round) {
    if (!stage.cast()) return;
    (void)world.node(*world.leader()).switch_over({});
    stage.pass(seconds_of(1));
    const auto cast = stage.cast();
    if (!cast) return;
    const Persistence persistence = world.plan.machines[cast->leader].redis.persistence;
    DataSet kept;
    const auto keep = [&] {
      if (const FakeRedis* redis = world.server(cast->leader).redis()) kept = redis->data();
    };
    for (std::size_t i = 0; i < world.size(); ++i) {
      world.server(i).save();
      if (i == cast->leader && persistence == Persistence::kRdb) keep();
      stage.pass(world.random.between(0, ms(200)));
    }
    // Every other time the RDB files are old, and any AOF must bring back more.
    if (round == 1) {
      stage.pass(seconds_of(1));
      for (const MachinePlan& machine : world.plan.machines)
        if (machine.redis.persistence == Persistence::kAof) keep();
      stage.pass(seconds_of(6));
    }
    stage.faults.pause_redis(world.random.pick(cast->others), seconds_of(1));
    stage.pass(ms(500));
    if (world.leader() != cast->leader) continue;
    stage.faults.end_all(Faults::End::kPowerCut, seconds_of(4));
    if (const auto& file = world.server(cast->leader).disk().file()) kept = file->data;
    if (!stage.wait_for(seconds_of(20), [&] { return world.whole(); })) {
      if (stage.going())
        world.fail(0, "liveness", "not whole after a power cut: " + world.why_not_whole());
      return;
    }
    const FakeRedis* const redis = world.server(*world.leader()).redis();
    for (WriteId id = 1; redis != nullptr && id < kept.has.size(); ++id) {
      if (!kept.holds(id) || redis->data().holds(id)) continue;
      return world.fail(*world.leader(), "I5",
                        "leads without write " + std::to_string(id) + ", which the disk of " +
                            world.node(cast->leader).setup().id + " had kept");
    }
  }
}

// The last quorum writes are on two append-only files alone, and no checkpoint covers them.
// The intact member lacks them and the newcomer has no vote yet, so an operator has to choose.
void two_of_three_restart(Stage& stage) {
  World& world = stage.world;
  world.refuse_checkpoints(RefusedCheckpoints::kAll);
  const auto cast = stage.cast();
  if (!cast) return;
  stage.pass(seconds_of(2));
  stage.origin = cast->leader;
  stage.faults.pause_redis(cast->others[0], seconds_of(1));
  stage.part(cast->leader, cast->others[0]);
  stage.pass(ms(300));
  world.start(4);
  const auto follows = [&] { return !world.node(4).view().leader.empty(); };
  if (!stage.wait_for(seconds_of(5), follows, ms(1))) return;
  for (const std::size_t each : {cast->leader, cast->others[1]})
    stage.faults.crash_machine(each, ms(100), false);
  world.network.heal();
  const std::uint64_t elections = world.checker.elections();
  stage.pass(seconds_of(3));
  if (stage.going() && world.checker.elections() != elections)
    world.fail(0, "I3", "an election, and nobody is known to have all quorum writes");
}

// Nothing goes wrong.
void reads_next_door(Stage& stage) {
  if (stage.cast()) stage.pass(seconds_of(3));
}

// Sessions read in quick succession: at the primary while their replica is behind, and then there.
void reads_alternate(Stage& stage) {
  stage.world.traffic.think_max = ms(5);
  stage.world.traffic.moving = 0.1;
  if (stage.cast()) stage.pass(seconds_of(6));
}

// One after the other falls behind for a while, and sessions come to it from where they have read
// more.
void sessions_move_to_one_that_lags(Stage& stage) {
  stage.world.traffic.moving = 0.3;
  for (int round = 0; round < 6 && stage.going(); ++round) {
    const auto cast = stage.cast();
    if (!cast) return;
    const std::size_t laggard = stage.world.random.pick(cast->others);
    stage.part(cast->leader, laggard);
    stage.pass(ms(700));
    stage.part(cast->leader, laggard, false);
  }
}

// Replicas fall behind and catch up. Every other time the sessions only read, so that nothing but
// the announced offset keeps them from those replicas.
void replicas_are_slow(Stage& stage) {
  World& world = stage.world;
  const auto cast = stage.cast();
  if (!cast) return;
  world.calm_since = stage.now();
  for (int round = 0; round < 12 && stage.going(); ++round) {
    world.traffic.writing = round % 2 == 1;
    for (const std::size_t each : cast->others) {
      if (world.random.chance(0.7)) world.delay_stream(each, world.random.between(ms(10), ms(400)));
    }
    stage.pass(world.random.between(ms(100), ms(500)));
  }
}

// The leader dies with writes that it has acknowledged and announced. Sessions that were quiet
// meanwhile go on to read, and must be told of nothing.
void announced_writes_are_lost(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  stage.world.kept_until = stage.now() - ms(20);
  for (const std::size_t each : cast->others) stage.world.delay_stream(each, seconds_of(5));
  stage.pass(ms(60));
  stage.faults.crash_machine(cast->leader, seconds_of(4), false);
  stage.world.traffic.writing = false;
  stage.other_leads(cast->leader);
  stage.pass(seconds_of(1));
  stage.world.traffic.writing = true;
}

// A supervisor starts them again at once: empty, and nobody's replicas.
void replicas_restart(Stage& stage) {
  for (int round = 0; round < 10 && stage.going(); ++round) {
    const auto cast = stage.cast();
    if (!cast) return;
    const std::size_t replica = stage.world.random.pick(cast->others);
    const Time busy = stage.world.random.between(0, ms(200));
    stage.world.node(replica).keep_control_busy(stage.now() + busy);
    stage.faults.kill_redis(replica, us(100));
    stage.pass(ms(300));
  }
}

std::vector<Scenario> fault_scenarios() {
  return {
      {"leader_dies", 3, far, leader_dies},
      {"full_disk_at_an_election", 3, near, full_disk_at_an_election},
      {"leader_is_cut_off", 3, near, leader_is_cut_off},
      {"tail_is_set_aside", 3, near_and_audited<false>, leader_returns_with_a_tail},
      {"tail_is_merged", 3, near_and_audited<true>, leader_returns_with_a_tail},
      {"one_lags", 3, near, one_lags},
      {"one_lags_and_one_forgets", 3, near_without_disks, one_lags_and_one_forgets},
      {"longer_history_of_an_old_epoch", 3, near, longer_history_of_an_old_epoch},
      {"grants_wait_in_the_socket", 3, far, grants_wait_in_the_socket},
      {"one_does_not_hear_the_leader", 3, near, one_does_not_hear_the_leader},
      {"one_is_deaf_and_one_restarts", 3, near, one_is_deaf_and_one_restarts},
      {"redis_restarts_empty", 3, near_without_disks, redis_restarts_empty},
      {"two_coordinators", 5, near, two_coordinators},
      {"disk_is_lost_after_a_promise", 3, near, disk_is_lost_after_a_promise},
      {"two_join", 5, far_and_two_join_late, two_join},
      {"hand_overs", 3, near, hand_overs},
      {"switchovers_go_unnoticed", 4, three_and_a_sidecar, switchovers_go_unnoticed},
      {"subscribers_are_late", 4, three_and_a_sidecar, subscribers_are_late},
      {"habits_outlive_a_failover", 4, three_and_a_sidecar, habits_outlive_a_failover},
      {"writers_come_after_a_freeze", 4, three_and_a_sidecar_with_single_workers,
       writers_come_after_a_freeze},
      {"one_is_taken_out", 4, near, one_is_taken_out},
      {"dead_one_is_taken_out", 4, near, dead_one_is_taken_out},
      {"leader_is_taken_out", 3, near, leader_is_taken_out},
      {"removal_dies_with_its_leader", 4, far, removal_dies_with_its_leader},
      {"two_are_taken_out", 5, near, two_are_taken_out},
      {"lagging_second_voter", 2, with_long_backlogs, lagging_second_voter},
      {"beside_one_that_does_not_vote", 5, last_has_no_vote_and_one_no_redis,
       beside_one_that_does_not_vote},
      {"two_want_no_vote_any_more", 6, five_and_a_sidecar, two_want_no_vote_any_more},
      {"power_cut", 3, near, power_cut},
      {"power_cut_of_unlike_disks", 3, unlike_disks, power_cut},
      {"power_cut_beside_a_reader", 4, all_append_only_and_a_reader, power_cut},
      {"two_of_three_restart", 5, append_only_and_a_newcomer, two_of_three_restart},
      {"emptied_and_stopped", 3, append_only, emptied_and_stopped},
      {"leader_has_not_rewritten", 3, append_only, leader_has_not_rewritten},
      {"leader_is_killed_before_it_saves", 3, first_has_snapshots,
       leader_is_killed_before_it_saves},
      {"cut_off_one_outlives_the_others", 3, first_has_snapshots, cut_off_one_outlives_the_others},
      {"leader_gets_an_older_file", 3, append_only, leader_gets_an_older_file},
      {"founder_is_put_back", 3, founder_and_two_that_join, founder_is_put_back},
      {"voters_return_before_the_reader", 4, snapshots_and_a_reader,
       voters_return_before_the_reader},
      {"sole_voter_returns_empty", 2, one_and_a_reader_without_disks,
       voters_return_before_the_reader},
      {"silent_one_has_the_only_copy", 3, append_only, silent_one_has_the_only_copy},
      {"silent_one_is_heard_again", 3, append_only, silent_one_is_heard_again},
      {"advice_is_followed", 3, append_only, advice_is_followed},
      {"removed_one_gets_other_data", 4, snapshots_without_a_fence, removed_one_gets_other_data},
      {"lease_is_lowered", 3, long_leases, lease_is_lowered},
      {"leaders_file_is_shorter", 3, append_only, leaders_file_is_shorter},
      {"readers_file_is_longest", 4, append_only_and_a_distant_reader, readers_file_is_longest},
      {"emptied_leader_loses_its_file", 3, append_only, emptied_leader_loses_its_file},
      {"checkpoint_is_late", 3, always_synced, checkpoint_is_late},
      {"power_cut_in_a_rolling_restart", 3, always_synced, power_cut_in_a_rolling_restart},
      {"crash_without_checkpoints", 3, append_only, crash_without_checkpoints},
      {"stop_without_checkpoints", 3, append_only, stop_without_checkpoints},
      {"one_stays_away_after_a_stop", 3, append_only, one_stays_away_after_a_stop},
      {"idle_cluster_writes_nothing", 3, append_only_and_strong_reads, idle_cluster_writes_nothing},
      {"all_end_again_and_again", 3, append_only, all_end_again_and_again},
      {"one_is_away_and_redis_restarts", 3, append_only, one_is_away_and_redis_restarts},
      {"one_copies_and_leader_dies", 3, append_only_and_slow_copies, one_copies_and_leader_dies},
      {"restart_without_the_witness", 3, append_only_and_a_witness, restart_without_the_witness},
      {"reads_next_door", 3, far_and_uneven, reads_next_door},
      {"reads_alternate", 3, far_and_uneven, reads_alternate},
      {"sessions_move_to_one_that_lags", 3, near, sessions_move_to_one_that_lags},
      {"replicas_are_slow", 4, near_with_many_sessions, replicas_are_slow},
      {"announced_writes_are_lost", 4, near_with_many_sessions, announced_writes_are_lost},
      {"replicas_restart", 3, near_without_disks, replicas_restart},
      {"one_of_the_direct_dies", 5, one_and_many, one_of_the_direct_dies},
      {"head_is_cut_off", 4, two_and_two, head_is_cut_off},
      {"neighbours", 4, two_and_two, neighbours},
      {"source_lags", 4, two_and_two, source_lags},
      {"voter_restarts_beside_laggard", 3, neighbours_with_aofs, voter_restarts_beside_laggard},
      {"chained_one_takes_over", 4, two_and_two, chained_one_takes_over},
      {"head_restarts", 4, two_and_two, head_restarts},
      {"copies_break_off", 4, slow_copies, copies_break_off},
      {"far_readers", 6, three_and_three_far_readers, far_readers},
      {"primary_stays_in_its_region", 6, voters_in_two_regions, primary_stays_in_its_region},
      {"region_moves", 6, three_and_three_far_readers, region_moves},
      {"region_moves_under_faults", 6, three_and_three_far_readers, region_moves_under_faults},
      {"busy_region_move", 6, far_readers_on_a_good_line, busy_region_move},
      {"two_against_two", 4, with_splits, two_against_two},
      {"three_sides", 3, with_splits, three_sides},
      {"one_changes_sides", 5, with_splits, one_changes_sides},
      {"side_fails_over", 5, with_splits, side_fails_over},
      {"cut_again_while_healing", 5, with_splits, cut_again_while_healing},
      {"chaos_with_splits", 0, chaos_with_splits, nullptr},
      {"primary_region_dies", 6, three_vote_and_the_others_read_afar, primary_region_dies},
      {"region_is_given_up_alive", 5, three_vote_and_the_others_read_afar,
       region_is_given_up_alive},
      {"users_and_restarts", 4, with_users, users_and_restarts},
      {"one_lacks_a_user", 4, with_users, one_lacks_a_user},
      {"user_is_on_one_disk", 4, with_users, user_is_on_one_disk},
      {"user_is_changed_directly", 4, with_users, user_is_changed_directly},
      {"chaos_with_users", 0, any_world_with_users, chaos_with_users},
  };
}

}  // namespace

const std::vector<Scenario>& scenarios() {
  static const std::vector<Scenario> all = [] {
    std::vector<Scenario> joined = fault_scenarios();
    std::ranges::copy(procedure_scenarios(), std::back_inserter(joined));
    std::ranges::copy(client_scenarios(), std::back_inserter(joined));
    std::ranges::copy(subscriber_scenarios(), std::back_inserter(joined));
    std::ranges::copy(gray_scenarios(), std::back_inserter(joined));
    std::ranges::copy(absence_scenarios(), std::back_inserter(joined));
    std::ranges::copy(return_scenarios(), std::back_inserter(joined));
    std::ranges::copy(stale_scenarios(), std::back_inserter(joined));
    std::ranges::copy(fresh_scenarios(), std::back_inserter(joined));
    std::ranges::copy(busy_scenarios(), std::back_inserter(joined));
    std::ranges::copy(account_scenarios(), std::back_inserter(joined));
    std::ranges::copy(start_scenarios(), std::back_inserter(joined));
    std::ranges::copy(values_scenarios(), std::back_inserter(joined));
    std::ranges::copy(defect_scenarios(), std::back_inserter(joined));
    return joined;
  }();
  return all;
}

const Scenario* scenario_named(std::string_view name) {
  const auto found = std::find_if(scenarios().begin(), scenarios().end(),
                                  [&](const Scenario& each) { return each.name == name; });
  return found == scenarios().end() ? nullptr : &*found;
}

}  // namespace azimuth::sim
