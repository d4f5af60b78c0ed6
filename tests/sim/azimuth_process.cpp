#include "tests/sim/azimuth_process.h"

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
  const Program::Running running(program_);
  program_.on_spin = [&simulation, machine] {
    simulation.fail(machine, "restless", "a loop turns and turns, and never sleeps");
  };
  const auto wake = [this](unsigned worker) { shared_.workers[worker]->wake(); };
  shared_.applied.set_workers(settings.node.workers, wake);
  shared_.lease.safe.set_workers(settings.node.workers, wake);
  shared_.await_copies = [] {};
  shared_.worker_quiet = [this](unsigned worker, std::uint64_t hand_over) {
    if (!quiet_.say(worker, hand_over)) return;
    if (!quiet_.announces()) return on_quiet();
    if (!all_reported()) return;
    quiet_.begin(shared_.workers.size());
    set_topology(topology_);
  };
  if (has_own_redis(settings)) redis_ = *numeric_address(settings.redis->address);

  settings.peer ? join_cluster() : shared_.lease.grant_for_ever();
  if (settings.follow || settings.shards) {
    watch_servers();
  } else if (!settings.peer) {
    const NodeSettings& node = settings.node;
    topology_ = std::make_shared<const Topology>(
        single_redis(node.id, node.zone, node.region, settings.redis->address));
  }
  start_workers();
}

// The others have seen its end already. Then it stops in order, so that all its memory is freed.
AzimuthProcess::~AzimuthProcess() {
  const Program::Running running(program_);
  program_.kill(false);
  for (const std::unique_ptr<Worker>& worker : shared_.workers) {
    worker->post([](Worker& each) {
      each.drain();
      each.clients().for_each(
          [&each](azimuth::Client& client) { each.clients().cut(client, CutReason::kDrain); });
    });
    for (int turn = 0; turn < 4; ++turn) Loop::of(worker->loop()).turn();
  }
  shared_.workers.clear();
  if (!followed_) return;
  followed_->close();
  control_mail_.close();
  control_->finish();
  control_.reset();
}

void AzimuthProcess::join_cluster() {
  static const auto keys = std::make_shared<const KeysInForce>(KeysInForce{{keys_of({})}, {}, {}});
  LinkSettings& link = shared_.link.emplace();
  link.cluster = settings_->cluster->name;
  link.node = settings_->node.id;
  link.zone = settings_->node.zone;
  link.region = settings_->node.region;
  link.boot = program_.tcp.random.next() | 1;
  link.plaintext = settings_->peer->plaintext;
  link.compression = settings_->peer->compression;
  shared_.keys = keys;
  use_keys(link, *keys);
}

void AzimuthProcess::watch_servers() {
  control_ = std::make_unique<EventLoop>(this);
  control_mail_.open(control_.get(), [this] { control_mail_.run(); });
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
  if (topology->holding && !topology_->holding)
    quiet_.begin(shared_.workers.size(), !topology->successor.empty());
  topology_ = std::move(topology);
  for (const std::unique_ptr<Worker>& worker : shared_.workers) {
    worker->post([fresh = quiet_.shown(topology_), redis = redis_, hand_over = quiet_.hand_over()](
                     Worker& each) { each.backend().set_topology(fresh, redis, hand_over); });
  }
}

void AzimuthProcess::name_redis(const std::string& run_id) {
  Topology topology = *topology_;
  topology.process = run_id;
  set_topology(std::make_shared<const Topology>(std::move(topology)));
}

void AzimuthProcess::on_announced(Position position) {
  shared_.floor.raise(position);
  if (shared_.applied.of(position.epoch) >= position.offset) return;
  for (const std::unique_ptr<Worker>& worker : shared_.workers)
    worker->post([position](Worker& each) { each.peers().pass_on_floor(position); });
}

bool AzimuthProcess::quiet() const { return !quiet_.announces() && all_reported(); }

bool AzimuthProcess::all_reported() const {
  for (std::size_t i = 0; i < shared_.workers.size(); ++i) {
    if (!topology_->holding || !quiet_.is_quiet(i)) return false;
  }
  return true;
}

}  // namespace azimuth::sim
