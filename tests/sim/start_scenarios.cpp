#include "tests/sim/start_scenarios.h"

#include <algorithm>
#include <string>

#include "proxy/group/data_dir/state_file.h"

namespace azimuth::sim {
namespace {

// A machine that is down for so long starts only when the scenario says so.
constexpr Time kUntilStarted = seconds_of(200);
// Longer than any scenario waits for a member that has started.
constexpr Time kEndlessRewrite = seconds_of(100);
// The stand-in gives up after a short write, which no kernel makes of its few bytes.
constexpr std::size_t kStandInReplyBytesMax = 128;

template <RunBy kBy, Persistence kPersistence>
void all_run_by(Plan& plan, Random& random) {
  plan.weather.delay = random.between(us(50), ms(1));
  plan.write_every = random.between(ms(20), ms(40));
  plan.sessions = 2;
  const bool saves = kBy == RunBy::kChart || random.chance(0.5);
  for (MachinePlan& machine : plan.machines) {
    machine.redis.run_by = kBy;
    machine.redis.persistence = kPersistence;
    machine.redis.saves_beside_aof = saves;
    machine.redis.boots_fenced = true;
    machine.redis.rewrite_takes = random.between(0, ms(500));
  }
}

constexpr auto kSupervisedAofs = all_run_by<RunBy::kAzimuth, Persistence::kAof>;
constexpr auto kSupervisedSnapshots = all_run_by<RunBy::kAzimuth, Persistence::kRdb>;
constexpr auto kPodsWithAofs = all_run_by<RunBy::kChart, Persistence::kAof>;
constexpr auto kPodsWithSnapshots = all_run_by<RunBy::kChart, Persistence::kRdb>;

void supervised_and_synced(Plan& plan, Random& random) {
  kSupervisedAofs(plan, random);
  for (MachinePlan& machine : plan.machines) machine.redis.fsyncs_always = true;
}

// --- steps and checks

void insist(Stage& stage, bool holds, std::size_t machine, const std::string& otherwise) {
  if (!holds && stage.going()) stage.world.fail(machine, "start", otherwise);
}

// Returns the cast once the running nodes are whole and each AOF receives writes. Fails the run if
// that does not happen without an operator.
std::optional<Stage::Cast> appending_cast(Stage& stage) {
  World& world = stage.world;
  const auto all_append = [&] {
    for (std::size_t i = 0; i < world.size(); ++i) {
      const RedisServer& server = world.server(i);
      if (server.redis() != nullptr && server.has_aof() && !server.disk().appends()) return false;
    }
    return true;
  };
  std::optional<Stage::Cast> cast = stage.cast();
  insist(stage, cast.has_value(), 0, "needs an operator: " + world.why_not_whole(false));
  insist(stage, stage.wait_for(seconds_of(10), all_append), 0, "an AOF never receives writes");
  return stage.going() ? cast : std::nullopt;
}

void stop_each(Stage& stage, const std::vector<std::size_t>& machines) {
  for (const std::size_t machine : machines)
    stage.faults.stop_in_order({machine}, kUntilStarted, Faults::RedisEnd::kSaves);
}

// Stops the replicas, and then the leader, with the same data everywhere.
void stop_idle_cluster(Stage& stage, const Stage::Cast& cast) {
  stage.set_writing(false);
  stage.pass(seconds_of(3));
  stop_each(stage, cast.others);
  stop_each(stage, {cast.leader});
  stage.world.checker.expect_no_loss({});
  stage.set_writing(true);
}

void start_parked(Stage& stage, std::size_t machine) {
  stage.world.tcp.whole_bytes = kStandInReplyBytesMax;
  stage.world.start(machine);
  insist(stage, stage.world.server(machine).redis()->parked(), machine, "does not start parked");
}

void restart_parked(Stage& stage, std::size_t machine) {
  stop_each(stage, {machine});
  stage.pass(stage.world.random.between(ms(10), ms(500)));
  start_parked(stage, machine);
}

void expect_copies(Stage& stage, std::uint64_t count) {
  const std::uint64_t made = stage.world.full_syncs_over_data();
  insist(stage, made == count, 0, std::to_string(made) + " full copies have replaced data");
}

void expect_nothing_set_aside(Stage& stage) {
  insist(stage, !stage.world.merges.has_filed(), 0, "writes that all have are set aside");
}

// --- azimuth runs Redis

// Each member restarts under load. The leader hands over first, so it too stops as a replica.
void parked_members_resume(Stage& stage) {
  for (std::size_t machine = 0; machine < stage.world.size(); ++machine) {
    const auto cast = appending_cast(stage);
    if (!cast) return;
    if (cast->leader == machine) {
      (void)stage.world.node(machine).switch_over({});
      if (!stage.other_leads(machine) || !appending_cast(stage)) return;
    }
    restart_parked(stage, machine);
  }
  if (appending_cast(stage)) expect_copies(stage, 0);
}

// With an odd seed the primary has sent a ping after the replicas have stopped.
void all_resume_from_snapshots(Stage& stage) {
  World& world = stage.world;
  const auto cast = appending_cast(stage);
  if (!cast) return;
  stage.set_writing(false);
  stage.pass(seconds_of(3));
  const FakeRedis& primary = *world.server(cast->leader).redis();
  const auto await_ping = [&] {
    const std::uint64_t before = primary.offset();
    stage.wait_for(seconds_of(12), [&] { return primary.offset() != before; });
    stage.pass(ms(20));
  };
  await_ping();
  stop_each(stage, {cast->others[0]});
  if (world.plan.seed % 2 == 1) await_ping();
  stop_each(stage, {cast->others[1], cast->leader});
  world.checker.expect_no_loss({});
  world.start(cast->leader);
  for (const std::size_t replica : cast->others) start_parked(stage, replica);
  stage.set_writing(true);
  if (appending_cast(stage)) expect_copies(stage, 0);
  expect_nothing_set_aside(stage);
}

// The primary has lost its files. Only a member whose AOF receives writes may lead, and the other
// parked one resumes from it.
void parked_member_wins(Stage& stage) {
  World& world = stage.world;
  const auto cast = appending_cast(stage);
  if (!cast) return;
  stop_idle_cluster(stage, *cast);
  world.server(cast->leader).lose_disk();
  world.start(cast->leader);
  for (const std::size_t replica : cast->others) {
    world.server(replica).rewrite_takes = world.random.between(seconds_of(4), seconds_of(6));
    start_parked(stage, replica);
  }
  insist(stage, stage.other_leads(cast->leader, seconds_of(20)), 0, "no parked member leads");
  const std::size_t winner = world.leader().value_or(0);
  insist(stage, world.server(winner).disk().appends(), winner, "leads before it has an AOF");
  if (appending_cast(stage)) expect_copies(stage, 0);
}

// The primary loads its AOF, which has no offset, and meets parked replicas that have one.
void all_stop_with_aofs(Stage& stage) {
  for (int round = 0; round < 2; ++round) {
    if (!appending_cast(stage)) return;
    stage.world.checker.expect_files_to_count();
    stage.faults.end_all(Faults::End::kInOrder, seconds_of(2));
    stage.pass(seconds_of(2));
  }
  appending_cast(stage);
  insist(stage, stage.world.starts.parked >= 4, 0, "a replica has not started parked");
}

// The replicas follow while their AOFs are being prepared, and then all machines crash. The
// replicas start parked again, from snapshots that lack the last writes. Those must not win.
void crash_before_the_aof(Stage& stage) {
  World& world = stage.world;
  const auto cast = appending_cast(stage);
  if (!cast) return;
  for (const std::size_t replica : cast->others) {
    world.server(replica).rewrite_takes = kEndlessRewrite;
    restart_parked(stage, replica);
    if (!stage.cast()) return;
  }
  stage.pass(seconds_of(1));
  const bool keeps_power = world.plan.seed % 2 == 1;
  if (keeps_power) world.checker.expect_files_to_count();
  stage.faults.end_all(keeps_power ? Faults::End::kProcesses : Faults::End::kPowerCut,
                       kUntilStarted);
  for (const std::size_t replica : cast->others) {
    world.server(replica).rewrite_takes = 0;
    start_parked(stage, replica);
  }
  stage.pass(world.random.between(0, seconds_of(4)));
  world.start(cast->leader);
  appending_cast(stage);
}

// A replica's AOF stays off for longer than the pilot waits. The replica follows all the same, and
// crashes once writes reach its AOF. It must then load that file, and not its snapshot.
void aof_comes_late(Stage& stage) {
  World& world = stage.world;
  const auto cast = appending_cast(stage);
  if (!cast) return;
  const std::size_t late = cast->others[0];
  world.starter(late).aof_comes_after = seconds_of(8);
  restart_parked(stage, late);
  stage.pass(seconds_of(2));
  insist(stage, world.server(late).redis()->parked(), late, "does not wait for its AOF");
  stage.pass(seconds_of(4));
  insist(stage, world.server(late).redis()->linked(), late, "waits for its AOF without end");
  stage.wait_for(seconds_of(5), [&] { return world.server(late).disk().appends(); }, ms(1));
  stage.faults.kill_redis(late, ms(10));
  stage.pass(ms(20));
  insist(stage, world.server(late).is_aof_on(), late, "has not loaded its AOF");
  appending_cast(stage);
}

// A replica with snapshots crashes long after a parked start. It has saved nothing since, so it
// starts parked again. Then the primary dies, and that old offset must not count as intact.
void old_snapshot_is_parked_again(Stage& stage) {
  World& world = stage.world;
  const auto cast = appending_cast(stage);
  if (!cast) return;
  const std::size_t stale = cast->others[0];
  restart_parked(stage, stale);
  if (!appending_cast(stage)) return;
  stage.part(cast->leader, cast->others[1]);
  stage.pass(ms(300));
  world.server(cast->leader).save();
  stage.faults.crash_machine(stale, kUntilStarted, false);
  stage.faults.crash_machine(cast->leader, kUntilStarted, false);
  world.network.heal();
  start_parked(stage, stale);
  stage.pass(seconds_of(6));
  world.start(cast->leader);
  appending_cast(stage);
}

// --- a first AOF, by azimuth or by the chart

void expect_first_aofs(Stage& stage) {
  const StartCounts& starts = stage.world.starts;
  if (!appending_cast(stage)) return;
  insist(stage, starts.before_aof + starts.snapshot_as_aof == stage.world.size(), 0,
         "a Redis has not begun its AOF from its snapshot");
  expect_nothing_set_aside(stage);
}

// The leader restarts first, and hands over as it stops.
void first_aofs_one_by_one(Stage& stage) {
  const auto cast = appending_cast(stage);
  if (!cast) return;
  for (const std::size_t machine : {cast->leader, cast->others[0], cast->others[1]}) {
    if (!appending_cast(stage)) return;
    stage.world.starter(machine).add_aof();
    // A real node waits for its successor's election, which stop_each() may cut short.
    stage.world.node(machine).prepare_to_stop();
    const auto another_leads = [&] { return stage.world.leader().value_or(machine) != machine; };
    insist(stage, stage.wait_for(seconds_of(2), another_leads), machine, "does not hand over");
    stop_each(stage, {machine});
    stage.pass(stage.world.random.between(ms(10), seconds_of(2)));
    stage.world.start(machine);
  }
  expect_first_aofs(stage);
}

// No file has a checkpoint yet, and the chart's AOFs have no offset either.
void first_aofs_at_once(Stage& stage) {
  const auto cast = appending_cast(stage);
  if (!cast) return;
  stop_idle_cluster(stage, *cast);
  for (std::size_t machine = 0; machine < stage.world.size(); ++machine) {
    stage.world.starter(machine).add_aof();
    stage.world.start(machine);
  }
  expect_first_aofs(stage);
}

// --- the chart

// A replica's pod starts and stops once more while it is alone. Its snapshot then has an id that
// the history lacks, and only the checkpoint shows that the data is the cluster's.
void pod_saves_under_a_new_id(Stage& stage) {
  World& world = stage.world;
  const auto cast = appending_cast(stage);
  if (!cast) return;
  stop_idle_cluster(stage, *cast);
  world.start(cast->others[0]);
  stage.pass(seconds_of(1));
  stop_each(stage, {cast->others[0]});
  for (std::size_t machine = 0; machine < world.size(); ++machine) world.start(machine);
  if (appending_cast(stage)) expect_nothing_set_aside(stage);
}

// The snapshots of idle pods are later than their AOFs, and replace them.
void idle_pods_restart(Stage& stage) {
  World& world = stage.world;
  const auto cast = appending_cast(stage);
  if (!cast) return;
  stage.set_writing(false);
  stage.pass(seconds_of(2));
  stop_idle_cluster(stage, *cast);
  const std::string past = world.node(cast->leader).disk().read(saved::kPast.name);
  world.starter(cast->leader).start_machine();
  insist(stage, world.node(cast->leader).disk().read(saved::kPast.name) == past, cast->leader,
         "has lost merge.past");
  for (std::size_t machine = 0; machine < world.size(); ++machine) world.start(machine);
  expect_first_aofs(stage);
}

// The power fails after the replicas have taken full copies, but before they have rewritten their
// AOFs. The primary's files are lost, so only the copies' snapshots have the writes before them.
void copy_outlives_its_pod(Stage& stage) {
  World& world = stage.world;
  const auto cast = appending_cast(stage);
  if (!cast) return;
  for (const std::size_t replica : cast->others) {
    world.server(replica).rewrite_takes = kEndlessRewrite;
    stage.faults.crash_machine(replica, seconds_of(3), false);
    stage.pass(seconds_of(3));
    if (!stage.cast()) return;
  }
  stage.faults.end_all(Faults::End::kPowerCut, kUntilStarted);
  world.server(cast->leader).lose_disk();
  for (std::size_t machine = 0; machine < world.size(); ++machine) {
    world.server(machine).rewrite_takes = 0;
    world.start(machine);
  }
  insist(stage, world.starts.snapshot_as_aof == 2, 0, "a replica loads its outdated AOF");
  appending_cast(stage);
}

}  // namespace

std::vector<Scenario> start_scenarios() {
  return {
      {"parked_members_resume", 3, kSupervisedAofs, parked_members_resume},
      {"all_resume_from_snapshots", 3, kSupervisedSnapshots, all_resume_from_snapshots},
      {"parked_member_wins", 3, kSupervisedAofs, parked_member_wins},
      {"all_stop_with_aofs", 3, kSupervisedAofs, all_stop_with_aofs},
      {"crash_before_the_aof", 3, kSupervisedAofs, crash_before_the_aof},
      {"crash_before_the_synced_aof", 3, supervised_and_synced, crash_before_the_aof},
      {"aof_comes_late", 3, kSupervisedAofs, aof_comes_late},
      {"old_snapshot_is_parked_again", 3, kSupervisedSnapshots, old_snapshot_is_parked_again},
      {"first_aofs_one_by_one", 3, kSupervisedSnapshots, first_aofs_one_by_one},
      {"first_aofs_at_once", 3, kSupervisedSnapshots, first_aofs_at_once},
      {"pods_get_aofs_one_by_one", 3, kPodsWithSnapshots, first_aofs_one_by_one},
      {"pods_get_aofs_at_once", 3, kPodsWithSnapshots, first_aofs_at_once},
      {"pod_saves_under_a_new_id", 3, kPodsWithSnapshots, pod_saves_under_a_new_id},
      {"idle_pods_restart", 3, kPodsWithAofs, idle_pods_restart},
      {"copy_outlives_its_pod", 3, kPodsWithAofs, copy_outlives_its_pod},
  };
}

}  // namespace azimuth::sim
