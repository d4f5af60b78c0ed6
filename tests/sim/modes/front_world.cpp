#include "tests/sim/modes/front_world.h"

#include <algorithm>

namespace azimuth::sim {
namespace {

constexpr std::size_t kProxiesMax = 2, kFrontMachines = kProxiesMax + 6;

std::vector<std::vector<std::size_t>> shards_of(Mode mode) {
  if (mode == Mode::kSingle) return {{2}};
  if (mode == Mode::kFollowing) return {{2, 3, 4}};
  return {{2, 3}, {4, 5}, {6, 7}};
}

}  // namespace

FrontWorld::FrontWorld(Mode its_mode, std::uint64_t seed, bool verbose)
    : Simulation(seed, kFrontMachines, verbose), mode(its_mode), promoted_in_(kFrontMachines, 1) {
  network.weather.delay = random.mostly_little(us(20), ms(2));
  network.weather.jitter = random.mostly_little(us(20), ms(2));
  traffic.proxies = random.chance(0.3) ? kProxiesMax : 1;
  for (std::size_t i = 0; i < kProxiesMax; ++i) proxies_.emplace_back(scheduler);

  RedisSetup setup;
  setup.persistence = mode == Mode::kSingle ? Persistence::kAof : Persistence::kNone;
  setup.boots_fenced = false;
  for (std::size_t i = 0; i < kFrontMachines; ++i)
    servers_.push_back(std::make_unique<RedisServer>(*this, i, setup));
  if (mode == Mode::kShards) sharding.emplace(*this, shards_of(mode));
  for (const std::vector<std::size_t>& machines : shards_of(mode)) {
    ReplicaSet& shard = shards.emplace_back(*this, machines);
    for (const std::size_t machine : machines) shard.rejoin(machine);
    changes.on_primary(shards.size() - 1, shard.primary());
  }
  history.on_leader(epoch_, {});
}

void FrontWorld::start_proxy(std::size_t machine) {
  Settings settings = draw_settings(*this, machine);
  settings.node.id = name_of(machine);
  settings.node.zone = "near";
  std::vector<FollowedNode> nodes;
  for (const ReplicaSet& shard : shards) {
    for (const std::size_t each : shard.machines()) {
      nodes.push_back({tcp_endpoint(ip_of_machine(each), kRedisPort),
                       each == shard.machines()[0] ? "far" : "near"});
    }
  }
  settings.redis.emplace();
  if (mode == Mode::kSingle) settings.redis->address = nodes[0].address;
  if (mode == Mode::kFollowing) settings.follow.emplace().nodes = nodes;
  if (mode == Mode::kShards) settings.shards.emplace().nodes = nodes;

  Proxy& proxy = proxies_[machine];
  proxy.standstill.reset();
  proxy.clock = {random.between(1'000, 1'000'000'000), random.between(-10'000, 10'000)};
  proxy.process =
      std::make_unique<AzimuthProcess>(*this, machine, proxy.clock, proxy.standstill, settings);
  proxy.process->start();
  watch_redis();
}

void FrontWorld::watch_redis() {
  const FakeRedis* const redis = server(shards[0].primary()).redis();
  for (Proxy& each : proxies_) {
    if (mode == Mode::kSingle && each.process) each.process->name_redis(redis->run_id());
  }
}

void FrontWorld::fail_over(std::size_t shard, std::size_t to) {
  shards[shard].promote(to);
  changes.on_primary(shard, to);
  const DataSet& data = server(to).redis()->data();
  promoted_in_[to] = ++epoch_;
  if (!sharding) return history.on_leader(epoch_, data);
  sharding->set_primary(shard, to);
  for (std::size_t key = 0; key < kKeys; ++key) {
    if (sharding->shard_of(key) == shard) history.forgive_loss(key, data.values[key]);
  }
}

void FrontWorld::kill_redis(std::size_t machine) {
  changes.on_end(machine);
  server(machine).kill();
}

void FrontWorld::rejoin(std::size_t machine) {
  changes.on_end(machine);
  shard_with(machine).rejoin(machine);
}

std::vector<history::Record> FrontWorld::history_at(std::size_t proxy) {
  const Proxy& at = proxies_[proxy];
  if (!at.process || mode == Mode::kSingle) return {};
  std::vector<history::Record> records = at.process->seen_history();
  changes.on_shown(proxy, at.clock, records);
  return records;
}

bool FrontWorld::whole() const {
  return std::ranges::all_of(shards, [](const ReplicaSet& each) { return each.whole(); });
}

bool FrontWorld::has_rival_primaries() const {
  const auto leads = [this](std::size_t machine) {
    const FakeRedis* const redis = server(machine).redis();
    return redis != nullptr && redis->master();
  };
  return mode == Mode::kFollowing && std::ranges::count_if(shards[0].machines(), leads) > 1;
}

bool FrontWorld::is_followed_replica(std::size_t machine) const {
  const FakeRedis* const redis = server(machine).redis();
  return mode == Mode::kFollowing && redis != nullptr && !redis->master();
}

std::string FrontWorld::name_of(std::size_t machine) const {
  return (machine < kProxiesMax ? "p" : "r") + std::to_string(machine);
}

void FrontWorld::on_executed(std::size_t machine, WriteId id, std::uint64_t, const Values& before) {
  changes.on_executed(machine, id);
  history.on_executed(machine, id, sharding ? 1 : promoted_in_[machine], before);
}

// A `quorum` write must have two copies, because azimuth waits for the connected replicas and
// requires at least one.
void FrontWorld::on_acked(std::size_t machine, WriteId id, bool quorum) {
  const auto has_held = [&](std::size_t each) { return server(each).has_held(id); };
  if (!quorum || std::ranges::count_if(shard_with(machine).machines(), has_held) >= 2) return;
  fail(machine, "I3", "quorum write " + std::to_string(id) + " is acknowledged with one copy");
}

std::shared_ptr<Wire> FrontWorld::dial_primary(std::size_t machine, Address primary) {
  return shard_with(machine).dial_primary(machine, primary.port);
}

ReplicaSet& FrontWorld::shard_with(std::size_t machine) {
  return *std::ranges::find_if(shards, [=](const ReplicaSet& each) { return each.has(machine); });
}

}  // namespace azimuth::sim
