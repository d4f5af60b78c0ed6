#include "tests/sim/modes/front_run.h"

#include <algorithm>
#include <set>
#include <utility>

#include "tests/sim/modes/front_world.h"
#include "tests/sim/scenarios.h"

namespace azimuth::sim {
namespace {

constexpr Time kFrontTroubleFor = seconds_of(8);
// kCalmAfter outlasts the longest pause of a server, and a poll after it.
constexpr Time kCalmAfter = seconds_of(15), kOutcomeWithin = seconds_of(10);
constexpr std::size_t kFrontSessions = 5;

class FrontRun {
 public:
  explicit FrontRun(const RunOptions& options)
      : world_(options.mode, options.seed, options.verbose), stateful_(options.stateful) {}

  RunResult go() {
    begin();
    while (world_.going() && now() < end_) {
      world_.pass(random_.mostly_little(ms(10), seconds_of(1)));
      any_trouble();
      expect_whole();
    }
    expect_service();
    if (world_.mode != Mode::kSingle && random_.chance(0.3)) expect_record();
    if (world_.going()) world_.changes.audit();
    RunResult result = result_of(world_);
    result.claims = world_.changes.claims();
    result.plan = name_of(kModeNames, world_.mode);
    result.elections = world_.epoch_at(0) - 1;
    return result;
  }

 private:
  Time now() const { return world_.scheduler.now(); }
  // Returns a random duration that is usually short. Sometimes it exceeds hold_timeout_ms, the
  // longest time for which azimuth lets a request wait for a primary.
  Time a_while() {
    return random_.mostly_little(ms(5), random_.chance(0.1) ? seconds_of(12) : seconds_of(1));
  }

  void begin() {
    expect_whole();
    Traffic& traffic = world_.traffic;
    traffic.think_max = ms(200);
    traffic.slow_reads = 2;
    traffic.floods = !stateful_ && random_.chance(0.5) ? 1 : 0;
    traffic.patience = seconds_of(60);
    traffic.must_answer = true;
    for (std::size_t i = 0; i < traffic.proxies; ++i) world_.start_proxy(i);
    for (std::size_t i = 0; i < (stateful_ ? 1 : kFrontSessions); ++i) {
      Promises promises;
      promises.quorum = i == 0 && world_.mode != Mode::kSingle && random_.chance(0.5);
      promises.order_by_key = world_.mode == Mode::kShards;
      world_.sessions.emplace_back(world_, traffic, promises, true);
    }
    if (stateful_)
      start_stateful_sessions(world_, traffic, world_.sharding.has_value(),
                              world_.stateful_sessions);
    end_ = now() + kFrontTroubleFor;
    draw_obstacles(world_, !stateful_, [this] { return now() < end_; });
    disturb(random_.chance(0.5) ? ms(40) : ms(400));
    read_histories();
  }

  void read_histories() {
    world_.scheduler.after(ms(50), [this] { read_histories(); });
    for (std::size_t i = 0; i < world_.traffic.proxies; ++i) world_.history_at(i);
  }

  void expect_whole() {
    const auto whole = [this] { return world_.whole(); };
    if (!world_.wait_for(kServedWithin, whole, us(500)) && world_.going())
      world_.fail(0, "broken", "the simulated replicas do not catch up");
  }

  void expect_service() {
    world_.network.heal();
    const Time healed = now();
    const auto served = [&] {
      return are_served(world_.sessions, healed) && are_served(world_.stateful_sessions, healed);
    };
    if (!world_.wait_for(kServedWithin, served) && world_.going())
      world_.fail(0, "liveness", "all is well, and a session is not served");
  }

  // A node that is disturbed may miss a change, or its proof. In calm it must miss neither.
  void expect_record() {
    world_.traffic.floods = 0;
    world_.pass(kCalmAfter);
    const std::size_t shard = random_.below(world_.shards.size());
    const std::size_t from = world_.shards[shard].primary(), known = world_.history_at(0).size();
    const bool is_planned = random_.chance(0.4), is_restart = !is_planned && random_.chance(0.5);
    const std::size_t to = is_restart ? from : world_.shards[shard].any_replica();
    is_restart   ? crash_primary(shard)
    : is_planned ? switch_over(shard, to)
                 : lose_primary(shard, to);
    const auto is_shown = [&] {
      const std::vector<history::Record> records = world_.history_at(0);
      return records.size() == known + 1 && records.back().from == ChangeJudge::name_of(from) &&
             records.back().to == ChangeJudge::name_of(to) &&
             records.back().fate ==
                 (is_planned ? history::Fate::kNothingLost : history::Fate::kUnknown);
    };
    if (!world_.wait_for(kOutcomeWithin, is_shown) && world_.going())
      world_.fail(0, "history", "all is calm, and the history lacks the last change of primary");
  }

  // --- disturbances that go on throughout the run

  void disturb(Time every) {
    if (now() >= end_) return;
    world_.scheduler.after(random_.between(0, 2 * every), [this, every] { disturb(every); });
    const std::size_t proxy = random_.below(world_.traffic.proxies);
    const std::size_t server = random_.pick(any_shard().machines());
    if (random_.chance(every < ms(100) ? 0.95 : 0.6)) return world_.tcp.cut_any();
    switch (random_.below(4)) {
      case 0:
        world_.trace(proxy, "azimuth is paused");
        return world_.pause_proxy(proxy, now() + random_.mostly_little(ms(1), ms(500)));
      case 1:
        world_.trace(server, "redis is paused");
        return world_.server(server).pause(now() + a_while());
      default:
        return part(proxy, server, a_while());
    }
  }

  void part(std::size_t proxy, std::size_t server, Time how_long) {
    world_.trace(proxy, "cannot reach " + world_.name_of(server));
    const auto cut = [this, proxy, server](bool is_cut) {
      world_.network.cut(proxy, server, is_cut);
      world_.network.cut(server, proxy, is_cut);
    };
    cut(true);
    world_.scheduler.after(how_long, [cut] { cut(false); });
  }

  // --- larger faults, which come one at a time

  ReplicaSet& any_shard() { return world_.shards[random_.below(world_.shards.size())]; }

  void any_trouble() {
    const std::size_t shard = random_.below(world_.shards.size());
    if (random_.chance(0.05)) return restart_proxy();
    if (random_.chance(stateful_ ? 0.25 : 0.1)) return reload(world_.shards[shard].primary());
    if (world_.mode == Mode::kSingle) return restart(world_.shards[0].primary());
    if (random_.chance(0.07)) return crash_primary(shard);
    const std::size_t replica = world_.shards[shard].any_replica();
    switch (random_.below(world_.sharding ? 8 : 5)) {
      case 0:
        return restart(replica);
      case 1:
        return lag(shard, a_while());
      case 2:
        return switch_over(shard, replica);
      case 3:
        return lose_primary(shard, replica);
      default:
        return world_.sharding ? move_slot(shard) : depose_primary(replica);
    }
  }

  void restart_proxy() {
    const std::size_t proxy = random_.below(world_.traffic.proxies);
    world_.trace(proxy, "is killed");
    world_.kill_proxy(proxy);
    world_.pass(random_.mostly_little(ms(1), ms(300)));
    world_.start_proxy(proxy);
  }

  void restart(std::size_t machine) {
    world_.kill_redis(machine);
    world_.pass(a_while());
    world_.rejoin(machine);
    world_.watch_redis();
  }

  void reload(std::size_t machine) {
    world_.trace(machine, "loads its data again");
    const Time how_long = a_while();
    world_.server(machine).redis()->reload(now() + how_long);
    world_.pass(how_long);
  }

  // Delays the shard's replication for up to `how_long`. Returns after half of that time, while the
  // replicas still lag.
  void lag(std::size_t shard, Time how_long) {
    world_.trace(world_.shards[shard].primary(), "has replicas that lag");
    for (const std::size_t machine : world_.shards[shard].machines())
      world_.shards[shard].delay_stream(machine, now() + random_.between(how_long / 2, how_long));
    world_.pass(how_long / 2);
  }

  void switch_over(std::size_t shard, std::size_t replica) {
    expect_whole();
    const std::size_t old = world_.shards[shard].primary();
    world_.fail_over(shard, replica);
    world_.rejoin(old);
  }

  void lose_primary(std::size_t shard, std::size_t replica) {
    const std::size_t old = world_.shards[shard].primary();
    const bool lossy = random_.chance(0.5);
    if (lossy) lag(shard, seconds_of(1));
    world_.kill_redis(old);
    if (!lossy) world_.pass(a_while());
    if (world_.sharding) world_.sharding->set_failed(old);
    world_.pass(random_.mostly_little(0, ms(300)));
    world_.fail_over(shard, replica);
    world_.pass(a_while());
    if (world_.sharding) world_.sharding->set_failed(std::nullopt);
    world_.rejoin(old);
  }

  // A supervisor restarts the primary before any failover. It returns empty or with an old
  // snapshot, and its replicas copy that.
  void crash_primary(std::size_t shard) {
    const std::size_t primary = world_.shards[shard].primary();
    world_.kill_redis(primary);
    world_.pass(random_.mostly_little(ms(5), seconds_of(1)));
    world_.rejoin(primary);
    world_.fail_over(shard, primary);
  }

  // Promotes `replica` while the old primary goes on accepting writes for a while. Those writes are
  // lost.
  void depose_primary(std::size_t replica) {
    const std::size_t old = world_.shards[0].primary();
    world_.fail_over(0, replica);
    world_.pass(a_while());
    world_.rejoin(old);
  }

  void move_slot(std::size_t to) {
    const std::size_t key = random_.below(kKeys);
    if (world_.sharding->shard_of(key) == to) return;
    // On purpose, no shard imports the same slot twice in a run. ASKING does not say which
    // migration it belongs to. So a delayed command from the first migration could run during the
    // second one, at a shard that does not have the key yet.
    if (!imported_.emplace(key % kKeySlots, to).second) return;
    const auto pause = [this] { world_.pass(random_.mostly_little(us(100), ms(400))); };
    world_.sharding->begin_move(key, to);
    for (const std::size_t each : {key, (key + kKeySlots) % kKeys}) {
      pause();
      world_.sharding->move_key(each);
    }
    pause();
    world_.sharding->end_move();
  }

  FrontWorld world_;
  const bool stateful_;
  Random& random_ = world_.random;
  Time end_ = 0;
  // The (slot, target shard) pairs of all migrations so far.
  std::set<std::pair<std::size_t, std::size_t>> imported_;
};

}  // namespace

RunResult run_in_front(const RunOptions& options) { return FrontRun(options).go(); }

RunResult run_scenario_in_front(const RunOptions& options) {
  FrontWorld world(options.scenario->mode, options.seed, options.verbose);
  world.wait_for(kServedWithin, [&] { return world.whole(); });
  world.start_proxy(0);
  options.scenario->play_in_front(world);
  RunResult result = result_of(world);
  result.plan = options.scenario->name;
  return result;
}

}  // namespace azimuth::sim
