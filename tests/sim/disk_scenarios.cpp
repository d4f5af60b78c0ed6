// Scenarios in which members restart, and the cluster must find the newest data on their disks. A
// member is an azimuth node with its Redis, and a member's "file" is that Redis's AOF or RDB file.
// The leader is the member whose Redis is the primary. A `quorum` write is acknowledged only once
// enough members have a copy.
#include "tests/sim/disk_scenarios.h"

#include <algorithm>

#include "tests/sim/force.h"

namespace azimuth::sim {

namespace {

using RedisEnd = Faults::RedisEnd;

constexpr Time kUntilTheEnd = seconds_of(200);
// The time that a scenario waits to be sure that earlier writes are on disk. Redis syncs its AOF
// once a second.
constexpr Time kFlushedAfter = seconds_of(2);

void give_disks(Plan& plan, Random& random, Persistence persistence) {
  plan.weather.delay = random.between(us(50), ms(1));
  plan.write_every = random.between(ms(20), ms(40));
  for (MachinePlan& machine : plan.machines) machine.redis.persistence = persistence;
}

void make_last_a_reader(Plan& plan) {
  for (MachinePlan& machine : plan.machines)
    machine.node.bootstrap_expect = static_cast<std::uint32_t>(plan.machines.size()) - 1;
  plan.machines.back().node.votes = false;
  plan.machines.back().node.bootstrap_expect = 0;
}

std::optional<Stage::Cast> cast_led_by(Stage& stage, std::size_t leader) {
  auto cast = stage.cast();
  if (!cast || cast->leader == leader) return cast;
  (void)stage.world.node(cast->leader).switch_over(stage.world.node(leader).setup().id);
  stage.other_leads(cast->leader);
  return stage.cast();
}

void stop_one_by_one(Stage& stage, const std::vector<std::size_t>& machines) {
  for (const std::size_t machine : machines)
    stage.faults.stop_in_order({machine}, kUntilTheEnd, RedisEnd::kSaves);
}

// Fails the run unless the running nodes recover without an operator, in an epoch after `epoch`.
// Returns false if the run has failed.
bool recovers_unaided(Stage& stage, std::uint64_t epoch) {
  World& world = stage.world;
  const auto whole = [&] {
    return world.running_are_whole() && *world.checker.ready_epochs().rbegin() > epoch;
  };
  if (!stage.wait_for(seconds_of(20), whole) && stage.going())
    world.fail(0, "liveness", "needs an operator: " + world.why_not_whole(false));
  return stage.going();
}

void all_return_unaided(Stage& stage) {
  stage.faults.heal();
  recovers_unaided(stage, *stage.world.checker.ready_epochs().rbegin());
}

// Crashes all processes so that only the file of `cast.others[1]` has the last writes. The leader
// loses its files, and `cast.others[0]` lags behind. On purpose, the lagging replica is the one
// that would win an election in which both replicas' files looked equally recent.
void leave_one_file_with_all(Stage& stage, const Stage::Cast& cast) {
  stage.origin = cast.leader;
  stage.pass(ms(50));
  stage.world.delay_stream(cast.others[0], seconds_of(1));
  stage.pass(ms(300));
  stage.faults.end_all(Faults::End::kProcesses, kUntilTheEnd);
  stage.world.server(cast.leader).lose_disk();
}

}  // namespace

void append_only(Plan& plan, Random& random) { give_disks(plan, random, Persistence::kAof); }

void append_only_and_slow_copies(Plan& plan, Random& random) {
  append_only(plan, random);
  plan.copies_take = seconds_of(4);
}

void append_only_and_a_witness(Plan& plan, Random& random) {
  append_only(plan, random);
  for (MachinePlan& machine : plan.machines) machine.node.bootstrap_expect = 2;
  plan.machines[2].node.member = false;
}

void append_only_and_strong_reads(Plan& plan, Random& random) {
  append_only(plan, random);
  plan.has_strong_reads = true;
}

void append_only_and_a_distant_reader(Plan& plan, Random& random) {
  append_only(plan, random);
  make_last_a_reader(plan);
  plan.machines.back().node.region = "us";
  plan.weather.far_round_trip = random.between(ms(1), ms(600));
}

void always_synced(Plan& plan, Random& random) {
  append_only(plan, random);
  for (MachinePlan& machine : plan.machines) machine.redis.fsyncs_always = true;
}

void first_has_snapshots(Plan& plan, Random& random) {
  append_only(plan, random);
  plan.machines[0].redis.persistence = Persistence::kRdb;
}

void snapshots_without_a_fence(Plan& plan, Random& random) {
  give_disks(plan, random, Persistence::kRdb);
  for (MachinePlan& machine : plan.machines) machine.redis.boots_fenced = false;
}

void snapshots_and_a_reader(Plan& plan, Random& random) {
  give_disks(plan, random, Persistence::kRdb);
  make_last_a_reader(plan);
}

void one_and_a_reader_without_disks(Plan& plan, Random& random) {
  give_disks(plan, random, Persistence::kNone);
  make_last_a_reader(plan);
}

// Plans a cluster that the first machine (the founder) starts alone, and that two others join
// later. The scenario rolls the founder's disk back, after which the founder believes that it is
// the whole cluster. The plan has no client sessions, because they could write to the founder in
// that state.
void founder_and_two_that_join(Plan& plan, Random& random) {
  append_only(plan, random);
  plan.sessions = 0;
  for (std::size_t i = 0; i < plan.machines.size(); ++i) {
    plan.machines[i].node.bootstrap_expect = i == 0 ? 1 : 0;
    plan.machines[i].joins_late = i > 0;
  }
}

void long_leases(Plan& plan, Random& random) {
  append_only(plan, random);
  plan.has_strong_reads = true;
  for (MachinePlan& machine : plan.machines) machine.node.lease = seconds(4);
}

// One member stops while keys still exist. The other members stop after all keys have been deleted.
// When all restart, the empty data set must win, because it is the newer one.
void emptied_and_stopped(Stage& stage) {
  const auto cast = cast_led_by(stage, 2);
  if (!cast) return;
  stage.pass(kFlushedAfter);
  stop_one_by_one(stage, {cast->others[0]});
  stage.world.deleting = true;
  stage.pass(kFlushedAfter);
  const std::uint64_t epoch = stage.world.epoch_at(cast->leader);
  stop_one_by_one(stage, {cast->others[1], cast->leader});
  stage.faults.heal();
  recovers_unaided(stage, epoch);
}

// A member returns after a crash, does a full resync and is elected. The power fails before its AOF
// rewrite ends, so its file still dates from before the crash. That file must not win the next
// election, although it is the last leader's.
void leader_has_not_rewritten(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  const std::size_t absent = cast->others[0];
  stage.pass(kFlushedAfter);
  stage.world.server(absent).rewrite_takes = seconds_of(30);
  stage.faults.crash_machine(absent, seconds_of(2), false);
  stage.pass(seconds_of(2));
  if (!stage.cast()) return;
  stage.part(cast->leader, cast->others[1]);
  stage.pass(ms(300));
  stage.faults.crash_node(cast->leader, seconds_of(2));
  stage.other_leads(cast->leader);
  stage.world.network.heal();
  stage.pass(seconds_of(2) + kFlushedAfter);
  stage.faults.end_all(Faults::End::kPowerCut, seconds_of(1));
  all_return_unaided(stage);
}

// The leader's azimuth stops cleanly, but its Redis is killed and leaves only an old snapshot.
// After the restart, that snapshot must not overwrite the replicas' newer data.
void leader_is_killed_before_it_saves(Stage& stage) {
  const auto cast = cast_led_by(stage, 0);
  if (!cast) return;
  stage.world.server(cast->leader).save();
  stage.pass(kFlushedAfter);
  stop_one_by_one(stage, cast->others);
  stage.faults.stop_in_order({cast->leader}, kUntilTheEnd, RedisEnd::kKilled);
}

// An isolated replica keeps running and falls far behind. The other two members crash, leaving an
// old snapshot at one and a recent AOF at the other. The replica must not overwrite the AOF's data,
// although it is the only member that has not restarted.
void cut_off_one_outlives_the_others(Stage& stage) {
  const auto cast = cast_led_by(stage, 0);
  if (!cast) return;
  stage.world.server(cast->leader).save();
  stage.pass(seconds_of(1));
  stage.isolate(cast->others[0]);
  stage.pass(kFlushedAfter);
  for (const std::size_t each : {cast->leader, cast->others[1]})
    stage.faults.crash_machine(each, kUntilTheEnd, false);
}

void leader_gets_an_older_file(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  stage.pass(seconds_of(1));
  const Faults::Image older = stage.faults.image_of(cast->leader);
  stage.pass(kFlushedAfter);
  stop_one_by_one(stage, {cast->others[0], cast->others[1], cast->leader});
  stage.faults.put_back_redis_files(cast->leader, older, kUntilTheEnd);
  all_return_unaided(stage);
}

// The disk of the founder (the cluster's first node) is rolled back to a time when the founder was
// the only voter. The founder is isolated and restarted repeatedly. It elects itself each time,
// until its epoch is the highest in the cluster. The founder is then reconnected to the current
// replica first, and to the current primary later. Neither may follow the founder, whose data is
// old.
void founder_is_put_back(Stage& stage) {
  World& world = stage.world;
  if (!stage.cast()) return;
  stage.pass(seconds_of(1));
  const Faults::Image alone = stage.faults.image_of(0);
  world.start(1);
  world.start(2);
  const auto all_vote = [&] { return world.node(2).view().electorate.voters.size() == 3; };
  if (!stage.wait_for(seconds_of(20), all_vote) || !stage.cast()) return;
  stage.origin = 1;
  stage.faults.crash_machine(0, kUntilTheEnd, false);
  const auto cast = stage.other_leads(0) ? stage.cast() : std::nullopt;
  if (!cast) return;
  stage.isolate(0);
  stage.faults.put_back_disk(0, alone, ms(1));
  stage.pass(seconds_of(2));
  while (stage.going() && world.epoch_at(0) <= world.epoch_at(cast->leader)) {
    stage.faults.crash_machine(0, ms(1), false);
    stage.pass(seconds_of(2));
  }
  stage.part(0, cast->others[0], false);
  stage.pass(seconds_of(4));
  world.network.heal();
  recovers_unaided(stage, 0);
}

// All voters crash and return while the reader (the last machine, which has no vote) is cut off.
// The reader still has the data that the voters have lost, so the voters must not elect a leader
// that would overwrite the reader's data.
void voters_return_before_the_reader(Stage& stage) {
  if (!stage.cast()) return;
  const std::size_t reader = stage.world.size() - 1;
  stage.pass(seconds_of(2));
  stage.world.checker.count_readers();
  stage.isolate(reader);
  for (std::size_t voter = 0; voter < reader; ++voter)
    stage.faults.crash_machine(voter, ms(100), false);
  stage.pass(seconds_of(5));
}

// The leader has two replicas, A and B. A's UDP messages are lost, so the leader stops counting A
// towards `quorum` writes, although A still replicates. B is briefly cut off from the leader. Then
// A and the leader crash, and the cluster must recover without A. No `quorum` write may be lost, so
// the leader must not have acknowledged a write that only A had copied.
void silent_one_has_the_only_copy(Stage& stage) {
  World& world = stage.world;
  const auto cast = stage.cast();
  if (!cast) return;
  stage.origin = cast->leader;
  world.network.mute(cast->others[0]);
  stage.pass(seconds_of(2));
  stage.part(cast->leader, cast->others[1]);
  stage.pass(ms(400));
  stage.faults.crash_node(cast->others[0], kUntilTheEnd);
  stage.faults.crash_machine(cast->leader, ms(100), false);
  world.network.heal();
  recovers_unaided(stage, world.epoch_at(cast->others[1]));
}

// The leader has two replicas, A and B. A's UDP messages are lost for a while, and begin to arrive
// again when B is cut off from the leader. As soon as the next `quorum` write is acknowledged, A
// and the leader crash. They are the only nodes that have the write, and the next leader must not
// lack it.
void silent_one_is_heard_again(Stage& stage) {
  World& world = stage.world;
  const auto cast = stage.cast();
  if (!cast) return;
  stage.origin = cast->leader;
  world.network.mute(cast->others[0]);
  stage.pass(seconds_of(2) + world.random.between(0, ms(250)));
  stage.part(cast->leader, cast->others[1]);
  stage.pass(ms(200));
  world.network.heal();
  stage.part(cast->leader, cast->others[1]);
  const std::uint64_t acked = world.checker.quorum_acked();
  stage.wait_for(seconds_of(1), [&] { return world.checker.quorum_acked() > acked; }, us(20));
  stage.faults.crash_node(cast->others[0], seconds_of(5));
  stage.faults.crash_machine(cast->leader, ms(100), false);
  world.network.heal();
  stage.pass(seconds_of(5));
}

// Replica A crashes. The leader loses power soon afterwards, while it still counts A towards
// `quorum` writes. Replica B has the writes that the leader's AOF has lost. Without A, the cluster
// may be unable to elect a leader. In that case `azimuth status` must advise a forced election, and
// that election must succeed.
void advice_is_followed(Stage& stage) {
  World& world = stage.world;
  const auto cast = stage.cast();
  if (!cast) return;
  stage.pass(kFlushedAfter);
  const Faults::Image flushed = stage.faults.image_of(cast->leader);
  stage.pass(ms(200));
  stage.faults.crash_machine(cast->others[0], kUntilTheEnd, false);
  stage.pass(ms(200));
  stage.faults.crash_machine(cast->leader, ms(100), false);
  world.server(cast->leader).set_disk(flushed.redis);
  stage.pass(seconds_of(6));
  if (world.leader() || !stage.going()) return;
  if ((!advised_member(world) || !force_an_election(world)) && stage.going())
    world.fail(0, "liveness", "no advice helps: " + world.why_not_whole(false));
}

// A removed member's Redis restarts from a snapshot with the cluster's replication id, and takes an
// unrelated write. Adding the member again must not erase that write.
void removed_one_gets_other_data(Stage& stage) {
  World& world = stage.world;
  const auto cast = stage.cast();
  if (!cast) return;
  const std::size_t reused = cast->others[0];
  world.members.remove(cast->leader, reused);
  if (!stage.wait_for(seconds_of(15), [&] { return world.node(reused).view().removed; })) return;
  stop_one_by_one(stage, {reused});
  world.server(reused).start();
  stage.pass(ms(300));
  const WriteId own = world.new_write();
  FakeRedis& redis = *world.server(reused).redis();
  const std::uint64_t digest = redis.data().digest;
  redis.write(own, 30);
  world.on_client_write(reused, own, digest);
  world.start(reused);
  world.members.add(cast->leader, reused);
  stage.pass(seconds_of(6));
  if (stage.going() && !redis.data().holds(own))
    world.fail(reused, "I5", "has joined, and lost data of its own");
}

// A rolling restart lowers the duration of the leader's lease from 4 s to 1 s. The leader is cut
// off when only the replicas have the new setting. The leader's lease must still end before the
// replicas elect a successor.
void lease_is_lowered(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  for (const std::size_t replica : cast->others) {
    stage.world.node(replica).set_lease(seconds(1));
    stage.faults.stop_in_order({replica}, ms(10), RedisEnd::kStays);
    stage.pass(seconds_of(1));
  }
  // Wait for the length of the old lease, because a restarted voter takes part in no election for
  // that long.
  stage.pass(seconds_of(4));
  stage.isolate(cast->leader);
  stage.pass(seconds_of(5));
}

// After all processes crash, the leader's AOF is shorter than the replicas' AOFs, as can happen in
// a power cut. The cluster must recover from a longer file, without an operator.
void leaders_file_is_shorter(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  stage.pass(kFlushedAfter);
  const Faults::Image flushed = stage.faults.image_of(cast->leader);
  stage.pass(ms(200));
  stage.faults.end_all(Faults::End::kProcesses, kUntilTheEnd);
  stage.world.server(cast->leader).set_disk(flushed.redis);
  all_return_unaided(stage);
}

// After a crash, the member without a vote has the longest AOF. That member must lead until the
// voters have copied its data, and then hand the leadership to a voter.
void readers_file_is_longest(Stage& stage) {
  World& world = stage.world;
  if (!stage.cast()) return;
  const std::size_t reader = world.size() - 1;
  stage.pass(kFlushedAfter);
  world.checker.count_readers();
  std::vector<RedisDisk> flushed(reader);
  for (std::size_t voter = 0; voter < reader; ++voter) flushed[voter] = world.server(voter).disk();
  stage.pass(seconds_of(1));
  stage.faults.end_all(Faults::End::kProcesses, kUntilTheEnd);
  for (std::size_t voter = 0; voter < reader; ++voter) world.server(voter).set_disk(flushed[voter]);
  all_return_unaided(stage);
  const auto voter_leads = [&] { return world.leader().value_or(reader) != reader; };
  if (!stage.wait_for(seconds_of(30), voter_leads) && stage.going())
    world.fail(reader, "liveness", "does not hand over to a voter");
}

// The leader's AOF is rewritten while the data set is empty. After a few more writes, all processes
// crash and that AOF is lost. The leader restarts empty, which must not be mistaken for the newest
// state of the data.
void emptied_leader_loses_its_file(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  stage.world.deleting = true;
  stage.pass(kFlushedAfter);
  stage.set_writing(false);
  stage.world.server(cast->leader).save();
  stage.pass(kFlushedAfter);
  stage.world.deleting = false;
  stage.set_writing(true);
  leave_one_file_with_all(stage, *cast);
  all_return_unaided(stage);
}

// Redis accepts the clients' writes, but answers -BUSY to each checkpoint (the replication position
// that azimuth stores in the data). Then all processes crash. Azimuth must not have acknowledged a
// `quorum` write that no checkpoint covers, because the election could lose that write.
void checkpoint_is_late(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  stage.pass(kFlushedAfter);
  stage.world.obstacles = [](Obstacle each, const auto& command) {
    return each == Obstacle::kBusy && command[0] == "FUNCTION";
  };
  leave_one_file_with_all(stage, *cast);
  stage.world.obstacles = nullptr;
  all_return_unaided(stage);
}

// The power fails after both replicas have done a full resync, but before their AOF rewrites end.
// So their files lack the recent writes, and the leader's file is lost. With `appendfsync always`,
// azimuth must not have acknowledged those writes as `quorum` writes.
void power_cut_in_a_rolling_restart(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  stage.pass(kFlushedAfter);
  for (const std::size_t replica : cast->others) {
    stage.world.server(replica).rewrite_takes = seconds_of(10);
    stage.faults.stop_in_order({replica}, ms(100), RedisEnd::kSaves);
    stage.pass(seconds_of(3));
  }
  stage.faults.end_all(Faults::End::kPowerCut, kUntilTheEnd);
  stage.world.server(cast->leader).lose_disk();
  for (const std::size_t replica : cast->others) stage.world.server(replica).rewrite_takes = 0;
  all_return_unaided(stage);
}

// Redis refuses azimuth's checkpoints (replication positions stored in the data), and then all
// processes crash. All files have the same stale checkpoint, so azimuth cannot tell which file is
// the newest. It must leave the choice of a leader to an operator.
void crash_without_checkpoints(Stage& stage) {
  World& world = stage.world;
  const auto cast = stage.cast();
  if (!cast) return;
  stage.pass(kFlushedAfter);
  world.refuse_checkpoints(RefusedCheckpoints::kAll);
  stage.pass(ms(200));
  const std::uint64_t acked = world.checker.quorum_acked();
  stage.pass(seconds_of(1));
  if (world.checker.quorum_acked() == acked)
    return world.fail(cast->leader, "liveness", "no `quorum` write without checkpoints");
  leave_one_file_with_all(stage, *cast);
}

void stop_without_checkpoints(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  stage.world.refuse_checkpoints(RefusedCheckpoints::kAll);
  stage.pass(kFlushedAfter);
  stage.world.checker.expect_files_to_count();
  stage.faults.end_all(Faults::End::kInOrder, kUntilTheEnd);
  all_return_unaided(stage);
}

// All three members stop cleanly at the same time, so the leader never sees any of them as failed.
// Two return, and must recover without the third.
void one_stays_away_after_a_stop(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  stage.pass(kFlushedAfter);
  const std::uint64_t epoch = stage.world.epoch_at(cast->leader);
  for (const std::size_t replica : cast->others) stage.world.node(replica).prepare_to_stop();
  stage.pass(ms(20));
  stage.faults.stop_in_order({0, 1, 2}, kUntilTheEnd, RedisEnd::kSaves);
  stage.world.start(cast->leader);
  stage.world.start(cast->others[0]);
  recovers_unaided(stage, epoch);
}

// Azimuth must write no checkpoints while clients only read and Redis pings its replicas. Azimuth
// stores a checkpoint as a Redis function library, or as a key if Redis refuses the library. Both
// forms are tested.
void idle_cluster_writes_nothing(Stage& stage) {
  for (const auto refused : {RefusedCheckpoints::kNone, RefusedCheckpoints::kLibrary}) {
    const auto cast = stage.cast();
    if (!cast) return;
    stage.world.refuse_checkpoints(refused);
    stage.pass(seconds_of(1));
    stage.set_writing(false);
    stage.pass(seconds_of(2));
    const DataSet& data = stage.world.server(cast->leader).redis()->data();
    const std::uint64_t bytes = data.bytes;
    stage.pass(seconds_of(12));
    if (data.checkpoint() == Position{} || data.bytes != bytes)
      return stage.world.fail(cast->leader, "calm", "has no checkpoint, or writes while idle");
    stage.set_writing(true);
  }
}

// All nodes go down together under load, four times: by a crash, a power cut, an orderly stop and
// another crash. Each time, the cluster must recover without an operator.
void all_end_again_and_again(Stage& stage) {
  using End = Faults::End;
  for (const End how : {End::kProcesses, End::kPowerCut, End::kInOrder, End::kProcesses}) {
    const auto cast = stage.cast();
    if (!cast) return;
    stage.pass(stage.world.random.between(0, kFlushedAfter));
    const std::uint64_t epoch = stage.world.epoch_at(cast->leader);
    if (how != End::kPowerCut) stage.world.checker.expect_files_to_count();
    stage.faults.end_all(how, seconds_of(2));
    if (!recovers_unaided(stage, epoch)) return;
    stage.world.checker.stop_expecting();
  }
}

void one_is_away_and_redis_restarts(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  stop_one_by_one(stage, {cast->others[0]});
  stage.pass(seconds_of(3));
  const std::uint64_t epoch = stage.world.epoch_at(cast->leader);
  stage.faults.kill_redis(cast->leader, ms(10));
  recovers_unaided(stage, epoch);
}

// The leader dies while a restarted replica does a full resync, as in a rolling restart. The first
// round kills only the leader's Redis, and the second its machine.
void one_copies_and_leader_dies(Stage& stage) {
  for (const bool machine_too : {false, true}) {
    const auto cast = stage.cast();
    if (!cast) return;
    stage.faults.stop_in_order({cast->others[0]}, ms(100), RedisEnd::kSaves);
    stage.pass(seconds_of(3));
    const std::uint64_t epoch = stage.world.epoch_at(cast->leader);
    if (machine_too) {
      stage.faults.crash_machine(cast->leader, kUntilTheEnd, false);
    } else {
      stage.faults.kill_redis(cast->leader, ms(10));
    }
    if (!recovers_unaided(stage, epoch)) return;
  }
}

void restart_without_the_witness(Stage& stage) {
  World& world = stage.world;
  const auto votes = [&] { return world.node(2).view().electorate.voters.size() == 3; };
  const auto cast = stage.wait_for(seconds_of(20), votes) ? stage.cast() : std::nullopt;
  if (!cast) return;
  stage.faults.crash_machine(2, kUntilTheEnd, false);
  stage.pass(seconds_of(2));
  const std::uint64_t epoch = world.epoch_at(cast->leader);
  stop_one_by_one(stage, {cast->others[0], cast->leader});
  world.start(0);
  world.start(1);
  recovers_unaided(stage, epoch);
}

}  // namespace azimuth::sim
