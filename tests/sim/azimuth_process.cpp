#include "tests/sim/azimuth_process.h"

#include "proxy/command/handlers.h"
#include "proxy/front/resp.h"
#include "proxy/group/follow/following.h"
#include "proxy/group/follow/shard_watch.h"
#include "proxy/shards/shards.h"
#include "tests/sim/os/loop.h"
#include "tests/sim/traffic/memory_watch.h"

namespace azimuth::sim {

Settings draw_settings(Simulation& simulation, std::size_t machine) {
  Settings settings;
  settings.node.workers = simulation.random.chance(0.3) ? 2 : 1;
  ListenSettings& listener = settings.listen.emplace_back();
  listener.address = tcp_endpoint(ip_of_machine(machine), kClientPort);
  if (!simulation.shares_floors) listener.session_scope = SessionScope::kConnection;
  settings.limits.client_output_bytes_max = settings.limits.pipeline_bytes_max = 4 * kMiB;
  settings.limits.buffered_bytes_max = kBufferedBytesMax;
  return settings;
}

AzimuthProcess::AzimuthProcess(Simulation& simulation, std::size_t machine, NodeClock clock,
                               Standstill& standstill, const Settings& settings)
    : program_(simulation.tcp, machine, clock, standstill),
      settings_(std::make_shared<const Settings>(settings)) {
  program_.on_spin = [&simulation, machine] {
    simulation.fail(machine, "restless", "a loop turns and turns, and never sleeps");
  };
  program_.block_control = [this, &simulation](Time how_long) {
    if (!control_ || program_.killed()) return;
    Time& busy_until = Loop::of(control_.get()).busy_until;
    busy_until = std::max(busy_until, simulation.scheduler.now()) + how_long;
  };
  const auto write = [this, &simulation](std::string_view line) {
    line.remove_suffix(1);
    if (!program_.killed()) simulation.on_log(program_.machine, line);
    return true;
  };
  program_.log = std::make_unique<EventLog>(write, [&simulation] {
    return EventLog::Clock::time_point(std::chrono::microseconds(simulation.scheduler.now()));
  });
  const LogLevel least = settings.cluster ? LogLevel::kInfo : LogLevel::kError;
  program_.log->set_level(simulation.verbose() ? LogLevel::kDebug : least);
  const auto wake = [this](unsigned worker) { shared_.workers[worker]->wake(); };
  shared_.applied.set_workers(settings.node.workers, wake);
  if (!settings.cluster) shared_.lease.safe.set_workers(settings.node.workers, wake);
  shared_.await_copies = [] {};
  if (has_own_redis(settings)) redis_ = *numeric_address(settings.redis->address);
}

// Kills the program first, so that its peers see a crash. The orderly shutdown that follows only
// frees its memory.
AzimuthProcess::~AzimuthProcess() {
  const Program::Running running(program_);
  program_.kill(false);
  if (wiring_) wiring_->group().close();
  for (const std::unique_ptr<Worker>& worker : shared_.workers) {
    worker->post([](Worker& each) {
      each.stop();
      each.drain().cut_short();
    });
    for (int turn = 0; turn < 4; ++turn) Loop::of(worker->loop()).turn();
  }
  shared_.workers.clear();
  if (!control_) return;
  if (followed_) followed_->close();
  tick_.close();
  control_mail_.close();
  control_->finish();
  Loop::of(control_.get()).turn();
  wiring_.reset();
  control_.reset();
}

void AzimuthProcess::start() {
  const Program::Running running(program_);
  shared_.lease.grant_for_ever();
  if (settings_->follow || settings_->shards) {
    watch_servers();
  } else {
    const NodeSettings& node = settings_->node;
    topology_ = std::make_shared<const Topology>(
        single_redis(node.id, node.zone, node.region, settings_->redis->address));
  }
  start_workers();
}

Outcome AzimuthProcess::start_node(const KeyList& keys, bool expects_aof,
                                   std::function<void()> on_turn) {
  const Program::Running running(program_);
  Result<Membership> membership = prepare_membership(*settings_, keys);
  if (!membership.ok()) return membership.error();
  shared_.link = link_settings(*settings_, *membership);
  open_control();
  Loop::of(control_.get()).timers_per_second_max = 800;
  shared_.post_to_control = [this](auto task) { control_mail_.post(std::move(task)); };
  wiring_ = std::make_unique<GroupWiring>(
      control_.get(), shared_, *settings_, std::move(*membership),
      GroupWiring::Hooks{[this](const auto&) { wiring_->mail_topology(redis_); }, [] {},
                         [](const std::string&) {}});
  if (Outcome opened = wiring_->open(); !opened.ok()) return opened;
  settings_ = wiring_->settings();
  if (expects_aof) group()->expect_aof();
  topology_ = group()->topology();
  start_workers();
  share_clients_with_cluster(shared_);
  tick_.open(control_.get(), [this] {
    wiring_->on_tick();
    group()->keys().on_tick(clock_now(), {});
  });
  tick_.start(0, 1000);
  group()->start(shared_.tls);
  if (settings_->redis) group()->config().set_login(*settings_->redis);
  control_->run(std::move(on_turn));
  return Done{};
}

std::vector<history::Record> AzimuthProcess::seen_history() {
  const Program::Running running(program_);
  NodeReport report;
  followed_->describe(report);
  return report.seen ? report.seen->records : std::vector<history::Record>();
}

void AzimuthProcess::call(const std::function<void()>& task) {
  const Program::Running running(program_);
  Loop& loop = Loop::of(control_.get());
  loop.update_time();
  task();
  loop.wake();
}

void AzimuthProcess::keep_control_busy(Time until) {
  Time& busy_until = Loop::of(control_.get()).busy_until;
  busy_until = std::max(busy_until, until);
}

void AzimuthProcess::open_control() {
  control_ = std::make_unique<EventLoop>(this);
  control_mail_.open(control_.get(), [this] { control_mail_.run(); });
}

void AzimuthProcess::watch_servers() {
  open_control();
  const auto publish = [this](const std::shared_ptr<const Topology>& topology) {
    redis_ = target_of(*topology).address;
    set_topology(topology);
  };
  if (settings_->follow) {
    auto group =
        std::make_unique<Following>(control_.get(), *settings_->follow, shared_.lease, publish);
    shared_.await_copies = [this, to = group.get()] {
      control_mail_.post([to] { to->await_copies(); });
    };
    followed_ = std::move(group);
  } else {
    auto shards = std::make_unique<ShardWatch>(control_.get(), *settings_->shards,
                                               shared_.shard_counts, publish);
    shared_.doubt_shards = [to = shards.get()] { to->doubt(); };
    followed_ = std::move(shards);
  }
  followed_->set_settings(*settings_);
  topology_ = followed_->topology();
  followed_->start(shared_.tls);
  control_->run([] {});
}

void AzimuthProcess::start_workers() {
  const unsigned count = settings_->node.workers;
  const std::vector<int> for_clients = program_.listen(kClientPort, count);
  const std::vector<int> for_peers = program_.listen(kPeerPort, settings_->peer ? count : 0);
  const auto floors = settings_->shards ? std::make_shared<shards::SlotFloors>() : nullptr;
  for (unsigned i = 0; i < count; ++i) {
    Worker& worker = *shared_.workers.emplace_back(
        std::make_unique<Worker>(shared_, i, settings_, topology_, redis_));
    if (settings_->shards) worker.set_shards(std::make_unique<shards::Shards>(worker, floors));
    worker.add_listener(for_clients[i], 0, std::make_unique<RespFront>(worker));
    if (settings_->peer) worker.peers().links()->listen(for_peers[i]);
  }
  for (const std::unique_ptr<Worker>& worker : shared_.workers) worker->run();
}

void AzimuthProcess::set_topology(std::shared_ptr<const Topology> topology) {
  topology_ = std::move(topology);
  for (const std::unique_ptr<Worker>& worker : shared_.workers) {
    worker->post([fresh = topology_, redis = redis_](Worker& each) {
      each.backend().set_topology(fresh, redis, 0);
    });
  }
}

void AzimuthProcess::name_redis(const std::string& run_id) {
  Topology topology = *topology_;
  topology.process = run_id;
  set_topology(std::make_shared<const Topology>(std::move(topology)));
}

}  // namespace azimuth::sim
