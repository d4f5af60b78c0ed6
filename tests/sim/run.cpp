#include "tests/sim/run.h"

#include <algorithm>
#include <cstdio>

#include "health/leadership/era.h"
#include "tests/sim/force.h"
#include "tests/sim/modes/front_run.h"
#include "tests/sim/region_scenarios.h"
#include "tests/sim/scenarios.h"
#include "tests/sim/user_scenarios.h"
#include "tests/sim/values_scenarios.h"

namespace azimuth::sim {

namespace {

constexpr Time kWholeWithin = seconds_of(20);
constexpr Time kSameDataWithin = seconds_of(10);
constexpr Time kStatefulTroubleFor = seconds_of(15);

class Run {
 public:
  Run(const Plan& plan, const RunOptions& options)
      : plan_(plan), world_(plan, options.verbose), stage_(world_), faults_(stage_.faults) {}

  RunResult go() {
    begin();
    has_begun_ = plan_.has_source || expect_whole("at the start");
    if (has_begun_) trouble();
    if (going() && !stage_.has_ended) finish();
    if (going()) world_.aofs.audit();
    if (going()) world_.outcomes.audit();
    RunResult result = result_of(world_);
    result.claims = world_.outcomes.claims();
    result.aof_returns = world_.aofs.returns();
    result.plan = describe(plan_);
    result.elections = world_.checker.elections();
    result.quorum_acked = world_.checker.quorum_acked();
    result.fresh_reads = world_.fresh_reads.checked();
    result.changed_values = world_.values.done();
    result.inherited_quorum = world_.values.judged();
    result.acked = world_.checker.acked();
    result.full_syncs = world_.full_syncs_over_data();
    const std::set<std::uint64_t>& epochs = world_.checker.ready_epochs();
    result.lost_region = !epochs.empty() && era_of(*epochs.rbegin()) > 0;
    result.starts = world_.starts;
    result.forced = forced_;
    result.lost_all = world_.checker.quorum_forgiven() > 0;
    result.losses = world_.checker.forgiven_losses();
    result.majority_forgot = world_.checker.majority_forgot();
    result.went_back = world_.order.went_back();
    result.judged_order = !plan_.merges();
    result.unrecovered = unrecovered_;
    result.i12_unchecked = world_.user_checker.given_up();
    return result;
  }

 private:
  bool going() const { return !world_.failure(); }
  Time now() const { return world_.scheduler.now(); }

  void begin() {
    for (std::size_t i = 0; i < world_.size(); ++i) {
      if (plan_.machines[i].joins_late) continue;
      world_.scheduler.at(world_.random.between(0, ms(800)), [this, i] { world_.start(i); });
    }
    next_write();
    start_sessions();
    if (plan_.empties) delete_at_times();
    if (plan_.refuses_checkpoints) refuse_checkpoints_at_times();
    if (plan_.turns_async) write_async_at_times();
    if (plan_.changes_values) begin_with_values();
  }

  void begin_with_values() {
    if (plan_.machines[0].node.initial_durability == InitialDurability::kQuorum) {
      ValuesJudge& judge = world_.values;
      judge.on_answered(judge.on_asked(durability_of(Durability::kQuorum)), ChangeFate::kDone);
    }
    if (plan_.trouble == Trouble::kStaged) return;
    world_.start_chasers(0.25);
    change_values_at_times();
  }

  void change_values_at_times() {
    world_.scheduler.after(world_.random.between(0, seconds_of(5)), [this] {
      if (healed_) return;
      world_.values_operator.any();
      change_values_at_times();
    });
  }

  void write_async_at_times() {
    world_.scheduler.after(world_.random.between(0, seconds_of(20)), [this] {
      if (stage_.writing) world_.writers.write(world_.random.below(world_.size()), false, 100);
      write_async_at_times();
    });
  }

  void refuse_checkpoints_at_times() {
    world_.scheduler.after(world_.random.between(0, seconds_of(15)), [this] {
      world_.refuse_checkpoints(static_cast<RefusedCheckpoints>(world_.random.below(3)));
      refuse_checkpoints_at_times();
    });
  }

  void delete_at_times() {
    world_.scheduler.after(world_.random.between(0, seconds_of(15)), [this] {
      world_.deleting = !world_.deleting;
      world_.trace(0, world_.deleting ? "writes delete their keys" : "writes set their keys");
      delete_at_times();
    });
  }

  void start_sessions() {
    Random& random = world_.random;
    world_.traffic.proxies = world_.size();
    world_.traffic.think_max = ms(500);
    // A scenario has only the troubles that it is about.
    if (plan_.trouble == Trouble::kChaos || plan_.trouble == Trouble::kMild) {
      world_.traffic.slow_reads = 1;
      world_.traffic.floods = random.chance(0.2) ? 1 : 0;
      cut_every_ = random.chance(0.5) ? ms(100) : seconds_of(1);
      cut_connections();
      draw_obstacles(world_, !plan_.has_stateful_sessions, [this] { return !healed_; });
    }
    for (std::size_t i = 0; i < plan_.sessions; ++i) {
      Promises promises;
      promises.quorum = i % 4 == 2 && random.chance(0.5);
      if (promises.quorum) world_.start_chasers(0.25);
      promises.strong = i % 4 == 1 && plan_.has_strong_reads;
      const bool bounded = i % 4 == 3, far = plan_.has_far_regions;
      if (bounded)
        promises.bound_ms = static_cast<std::uint32_t>(random.between(50, far ? 5000 : 1000));
      // A write would hold up the reads with a bound, which go on in a region that is cut off.
      world_.sessions.emplace_back(world_, world_.traffic, promises, !(bounded && far));
    }
    if (plan_.has_stateful_sessions)
      start_stateful_sessions(world_, world_.traffic, false, world_.stateful_sessions);
  }

  // A far tunnel takes seconds to come back, so a cluster with many would never be whole at first.
  void cut_connections() {
    if (healed_) return;
    if (has_begun_ || !plan_.has_far_regions) world_.tcp.cut_any();
    world_.scheduler.after(world_.random.between(0, 2 * cut_every_), [this] { cut_connections(); });
  }

  void next_write() {
    const Time wait = world_.random.between(plan_.write_every / 2, plan_.write_every * 3 / 2);
    world_.scheduler.after(wait, [this] {
      if (stage_.writing) {
        Random& random = world_.random;
        const std::uint64_t most =
            stage_.write_bytes_most > 0 ? stage_.write_bytes_most : plan_.write_bytes_most;
        const auto bytes = static_cast<std::uint64_t>(random.between(30, static_cast<Time>(most)));
        const std::size_t origin = stage_.origin ? *stage_.origin : random.below(world_.size());
        const bool quorum = random.chance(0.5) && (plan_.has_quorum_writers || healed_);
        world_.writers.write(origin, quorum || plan_.prefers_quorum, bytes);
        if (plan_.changes_values) world_.values_operator.write(random.below(world_.size()));
      }
      next_write();
    });
  }

  void pass(Time how_long) { stage_.pass(how_long); }
  template <class Condition>
  bool wait_for(Time how_long, Condition condition) {
    return stage_.wait_for(how_long, condition);
  }

  bool all_started() const {
    for (std::size_t i = 0; i < world_.size(); ++i) {
      if (!plan_.machines[i].joins_late && !world_.node(i).running()) return false;
    }
    return true;
  }

  // Whole, but for those that have never been started.
  bool wait_whole() {
    return wait_for(kWholeWithin, [this] { return all_started() && why_not().empty(); });
  }
  std::string why_not() const { return world_.why_not_whole(joined_); }

  bool expect_whole(const std::string& when) {
    if (wait_whole()) return true;
    if (going() && may_need_force(world_)) return force();
    if (going()) world_.fail(0, "liveness", "not whole " + when + ": " + why_not());
    return false;
  }

  void join_late() {
    joined_ = true;
    for (std::size_t i = 0; i < world_.size(); ++i) {
      if (plan_.machines[i].joins_late) world_.start(i);
    }
  }

  void trouble() {
    const std::uint64_t elections = world_.checker.elections();
    for (std::size_t i = 0; i < world_.size(); ++i) {
      if (plan_.machines[i].gains_aof) world_.starter(i).add_aof();
    }
    switch (plan_.trouble) {
      case Trouble::kCalm:
        world_.calm_since = now();
        join_late();
        pass(plan_.trouble_for);
        break;
      case Trouble::kMild:
        mild();
        break;
      case Trouble::kSingle:
        return single();
      case Trouble::kChaos:
        return chaos();
      case Trouble::kStaged:
        faults_.set_end(now() + seconds_of(300));
        plan_.scenario->play(stage_);
        stage_.origin.reset();
        return;
    }
    if (going() && world_.checker.elections() != elections) {
      world_.fail(0, "calm", "an election, and nothing had happened");
    }
  }

  void mild() {
    const Time end = now() + plan_.trouble_for;
    faults_.set_end(end);
    join_late();
    while (going() && now() < end) {
      const std::size_t machine = world_.random.below(world_.size());
      if (world_.random.chance(0.5)) {
        faults_.pause_node(machine, ms(300));
      } else {
        faults_.pause_redis(machine, ms(300));
      }
      pass(world_.random.between(ms(600), seconds_of(4)));
    }
  }

  void single() {
    for (int fault = 0; fault < 6 && going(); ++fault) {
      if (fault == 3) join_late();
      if (!expect_whole("before a single fault")) return;
      // A replica that is in sync is known to be so a moment later.
      pass(seconds_of(1));
      if (!wait_same()) return;
      world_.checker.count_readers();
      if (plan_.tries_disks && fault % 2 == 0) faults_.take_images();
      const auto leader = world_.leader();
      const std::size_t machine =
          leader && world_.random.chance(0.6) ? *leader : world_.random.below(world_.size());
      const bool sick = plan_.has_gray_faults && world_.random.chance(0.2);
      const Time how_long = sick ? world_.random.between(seconds_of(2), seconds_of(15))
                                 : world_.random.mostly_little(ms(30), seconds_of(6));
      faults_.set_end(now() + how_long);
      if (plan_.has_gray_faults && world_.random.chance(0.3)) faults_.any_slow_disks(how_long);
      if (sick) {
        world_.checker.expect_no_loss(machine);
        faults_.sicken({machine}, faults_.any_sickness(), how_long);
      } else if (plan_.has_far_regions && world_.random.chance(0.4)) {
        world_.checker.expect_no_loss({});
        any_region_trouble(stage_, how_long);
        expect_move_to_end(stage_);
      } else if (plan_.restarts_often && world_.random.chance(0.3)) {
        world_.checker.expect_no_loss(machine);
        faults_.stop_in_order({machine}, how_long, Faults::RedisEnd::kSaves);
      } else if (plan_.tries_disks && world_.random.chance(0.6)) {
        single_of_disks(machine, how_long);
      } else if (world_.random.chance(0.25)) {
        world_.checker.expect_no_loss({});
        const std::string why = world_.node(machine).switch_over({});
        world_.trace(machine, "switchover: " + why);
      } else {
        world_.checker.expect_no_loss(machine);
        faults_.any_of(machine, how_long);
      }
      pass(how_long + ms(10));
      // A fault is over when the group is whole: until then it must not be held against another.
      if (!expect_whole("after a single fault")) return;
      world_.checker.stop_expecting();
      pass(world_.random.between(ms(100), seconds_of(2)));
    }
  }

  void single_of_disks(std::size_t machine, Time how_long) {
    if (world_.random.chance(0.6)) {
      world_.checker.expect_no_loss(machine);
      return faults_.any_of_disk(machine, how_long, true);
    }
    const auto how = static_cast<Faults::End>(world_.random.below(3));
    if (how == Faults::End::kProcesses) world_.checker.expect_files_to_count();
    faults_.end_all(how, how_long);
  }

  bool wait_same() {
    const auto settled = [this] { return same_data(); };
    stage_.set_writing(false);
    bool same = wait_for(kSameDataWithin, settled);
    // On a narrow line, a replica that is far behind needs longer. It may not stand still.
    for (std::uint64_t before = 0; !same && going() && before < writes_held();) {
      before = writes_held();
      same = wait_for(seconds_of(1), settled);
    }
    stage_.set_writing(true);
    if (!same && going()) world_.fail(0, "liveness", "data sets differ in a whole, quiet group");
    pass(world_.random.between(ms(50), ms(500)));
    return same;
  }

  void chaos() {
    if (plan_.has_far_regions) {
      pass(seconds_of(3));
      world_.checker.count_readers();
    }
    const Time end = now() + plan_.trouble_for;
    faults_.set_end(end);
    world_.merges.failing = 0.05;
    while (going() && now() < end) {
      if (plan_.changes_members && world_.random.chance(0.3))
        world_.members.any();
      else if (plan_.splits && world_.random.chance(0.25))
        faults_.split(world_.random.between(seconds_of(3), seconds_of(12)));
      else if (plan_.has_far_regions && world_.random.chance(0.3))
        any_region_trouble(stage_, world_.random.between(ms(100), seconds_of(12)));
      else if (plan_.turns_async && world_.random.chance(0.1))
        faults_.lose_async_write(world_.random.mostly_little(ms(20), seconds_of(6)));
      else if (plan_.restarts_often && world_.random.chance(0.25))
        faults_.any_restart();
      else if (plan_.tries_disks && world_.random.chance(0.35))
        faults_.any_of_disks();
      else
        faults_.any();
      if (!joined_ && world_.random.chance(0.2)) join_late();
      pass(world_.random.mostly_little(ms(20), seconds_of(4)));
    }
  }

  void finish() {
    joined_ = healed_ = true;
    faults_.heal();
    if (plan_.changes_members || plan_.trouble == Trouble::kStaged) world_.members.let_all_in();
    if (!wait_whole() && !restart_sidecars_of_a_lost_era()) {
      if (!going()) return;
      // With the last voters' disks the group itself is gone: it has to be founded anew.
      if (plan_.changes_members && world_.checker.majority_forgot()) {
        unrecovered_ = true;
        return;
      }
      if (!may_need_force(world_)) {
        return world_.fail(0, "liveness", "not whole after healing: " + world_.why_not_whole());
      }
      if (!force()) return;
    }
    if (plan_.has_far_regions) expect_move_to_end(stage_);
    if (!plan_.procedures.empty()) world_.procedures.judge(stage_);
    // With its jitter, a mild run's line may carry less than large writes bring. No `quorum` write
    // can be acknowledged until the replicas have worked that backlog off.
    const bool has_large_writes = plan_.write_bytes_most > Plan().write_bytes_most;
    if (plan_.trouble == Trouble::kMild && has_large_writes && !wait_same()) return;
    wait_for(kWholeWithin, [this] { return !awaits_a_rewrite(); });
    const std::uint64_t acked = world_.checker.acked();
    const std::uint64_t quorum_acked = world_.checker.quorum_acked();
    pass(seconds_of(3));
    if (!going()) return;
    // A single member has nobody to give a second copy to.
    const bool quorum_due = plan_.machines.size() > 1 && world_.member(1);
    if (world_.checker.acked() == acked ||
        (quorum_due && world_.checker.quorum_acked() == quorum_acked)) {
      return world_.fail(0, "liveness", "whole, and no write is acknowledged");
    }
    if (!expect_whole("in peace")) return;
    if (plan_.changes_users) expect_alike(stage_);
    if (plan_.changes_values) expect_values_in_force(stage_);
    expect_stateful_service();
    if (!wait_same() || !plan_.checks_merges() || forced_ || world_.checker.quorum_forgiven() > 0)
      return;
    if (const auto leader = world_.leader()) world_.merges.audit(*leader);
  }

  // With `appendfsync always`, a member is no copy until writes reach its AOF (I18).
  bool awaits_a_rewrite() const {
    for (std::size_t i = 0; i < world_.size(); ++i) {
      const RedisDisk& disk = world_.server(i).disk();
      if (world_.server(i).fsyncs_always() && (disk.rewrites() || !disk.appends())) return true;
    }
    return false;
  }

  void expect_stateful_service() {
    const auto served = [this, since = now()] {
      return are_served(world_.stateful_sessions, since);
    };
    if (!wait_for(kServedWithin, served) && going())
      world_.fail(0, "liveness", "whole, and a session is not served");
  }

  // The sum over all Redises.
  std::uint64_t writes_held() const {
    std::uint64_t sum = 0;
    for (std::size_t i = 0; i < world_.size(); ++i) {
      if (const FakeRedis* redis = world_.server(i).redis()) sum += redis->data().count;
    }
    return sum;
  }

  bool same_data() const {
    const auto leader = world_.leader();
    if (!leader || world_.server(*leader).redis() == nullptr) return false;
    const std::uint64_t digest = world_.server(*leader).redis()->data().digest;
    for (std::size_t i = 0; i < world_.size(); ++i) {
      if (!world_.member(i) || (plan_.machines[i].joins_late && !joined_)) continue;
      const FakeRedis* redis = world_.server(i).redis();
      if (redis == nullptr || redis->data().digest != digest) return false;
    }
    return true;
  }

  // A sidecar that has followed the survivors never returns to voters that were given up. If every
  // survivor has lost its disk since, an operator restarts it, as its status says.
  bool restart_sidecars_of_a_lost_era() {
    const auto leader = world_.leader();
    if (!leader || !going()) return false;
    const std::uint64_t era = era_of(world_.node(*leader).view().epoch);
    std::vector<std::size_t> ahead;
    for (std::size_t i = 0; i < world_.size(); ++i) {
      const Node& node = world_.node(i);
      if (!node.running() || era_of(node.view().epoch) <= era) continue;
      if (node.setup().member || node.setup().votes) return false;
      ahead.push_back(i);
    }
    for (const std::size_t sidecar : ahead) faults_.crash_machine(sidecar, 0, false);
    unrecovered_ |= !ahead.empty();
    return !ahead.empty() && wait_whole();
  }

  bool force() {
    forced_ = true;
    if (force_an_election(world_) || empty_the_others()) return true;
    if (going()) world_.fail(0, "liveness", "forced, and not whole: " + world_.why_not_whole());
    return false;
  }

  // Who remembers a group that most of its voters have forgotten, and have founded anew, is no part
  // of this one until its state is taken from it.
  bool empty_the_others() {
    const auto leader = world_.leader();
    if (!leader || !world_.checker.majority_forgot()) return false;
    unrecovered_ = true;
    const std::uint64_t epoch = world_.node(*leader).view().epoch;
    for (std::size_t i = 0; i < world_.size(); ++i) {
      if (world_.node(i).view().epoch == epoch && !world_.node(i).view().leader.empty()) continue;
      faults_.crash_machine(i, 0, true);
    }
    return wait_whole();
  }

  const Plan& plan_;
  World world_;
  Stage stage_;
  Faults& faults_;
  bool joined_ = false, healed_ = false;
  bool has_begun_ = false;
  Time cut_every_ = 0;
  bool forced_ = false, unrecovered_ = false;
};

}  // namespace

RunResult result_of(const Simulation& simulation) {
  RunResult result;
  result.failure = simulation.failure();
  result.fingerprint = simulation.scheduler.fingerprint();
  result.events = simulation.scheduler.events();
  result.acked = simulation.ledger.acked();
  result.cuts = simulation.tcp.cuts;
  result.reads = simulation.history.checked();
  result.replica_reads = simulation.history.replica_reads();
  result.lost_reads = simulation.history.lost_reads();
  result.told = simulation.history.told();
  result.told_in_vain = simulation.history.told_in_vain();
  result.i4_unchecked = simulation.history.given_up();
  return result;
}

RunResult run(const RunOptions& options) {
  if (options.mode != Mode::kCluster) return run_in_front(options);
  const Scenario* scenario = options.scenario;
  if (scenario != nullptr && scenario->play_in_front != nullptr)
    return run_scenario_in_front(options);
  if (scenario == nullptr && options.seed % 5 == 4 && options.nodes == 0 && !options.stateful)
    scenario = scenario_named("any_two_procedures");
  Plan plan = scenario != nullptr ? draw_plan(options.seed, *scenario)
                                  : draw_plan(options.seed, options.nodes);
  if (options.stateful) {
    plan.has_stateful_sessions = true;
    plan.sessions = 1;
    plan.trouble_for = kStatefulTroubleFor;
  } else if (scenario == nullptr) {
    draw_durability(plan);
    draw_values(plan);
  }
  return Run(plan, options).go();
}

}  // namespace azimuth::sim
