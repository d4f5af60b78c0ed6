#include "tests/sim/redis_server.h"

#include "tests/sim/simulation.h"
#include "tests/sim/traffic/redis_connection.h"

namespace azimuth::sim {

RedisServer::RedisServer(Simulation& world, std::size_t machine, RedisSetup setup)
    : rewrite_takes(setup.rewrite_takes),
      users(setup.has_acl_file),
      world_(world),
      machine_(machine),
      setup_(setup),
      standstill_(world.scheduler) {}

RedisServer::~RedisServer() = default;

void RedisServer::start(RedisArguments arguments) {
  if (redis_) return;
  const bool with_aof = has_aof() && !arguments.without_aof;
  std::map<std::string, std::string> config = {
      {"min-replicas-to-write", setup_.boots_fenced ? "999999" : "0"},
      {"min-replicas-max-lag", "10"},
      {"repl-backlog-size", std::to_string(setup_.backlog_bytes)},
      {"repl-backlog-ttl", "3600"},
      {"repl-diskless-sync", "yes"},
      {"repl-diskless-sync-delay", "5"},
      {"rdb-del-sync-files", "no"},
      {"replica-read-only", "yes"},
      {"replica-announce-ip", ""},
      {"replica-announce-port", "0"},
      {"repl-timeout", "60"},
      {"repl-ping-replica-period", "10"},
      {"shutdown-timeout", "10"},
      {"masteruser", std::string(setup_.has_own_login ? kOwnLogin.name : "")},
      {"masterauth", std::string(setup_.has_own_login ? kOwnLogin.password : "")},
      {"requirepass", ""},
      {"replica-serve-stale-data", "yes"},
      {"save", has_save_points() ? "3600 1" : ""},
      {"appendonly", with_aof ? "yes" : "no"},
      {"appendfsync", setup_.fsyncs_always ? "always" : "everysec"},
  };
  ++generation_;
  standstill_.reset();
  thaws_ = 0;
  std::optional<Snapshot> loaded = with_aof ? std::nullopt : disk_.snapshot;
  if (with_aof && disk_.file()) loaded = {disk_.file()->data, {}, 0};
  disk_.on_start(with_aof);
  redis_ = std::make_unique<FakeRedis>(*this, world_.scheduler, world_.random, std::move(config),
                                       loaded ? &*loaded : nullptr, arguments.parked);
  users.start();
  scripts.clear();
  world_.tcp.listen({machine_, kRedisPort}, [this](const std::shared_ptr<Socket>& socket) {
    std::erase_if(connections_, [](const auto& each) { return each->closed(); });
    connections_.push_back(std::make_shared<RedisConnection>(world_, socket, ++accepted_));
  });
  world_.trace(machine_, "redis up, " + std::to_string(redis_->data().count) + " writes");
  run_at(world_.scheduler.now() + ms(100), [this] { cron(); });
}

void RedisServer::switch_aof_on() {
  world_.trace(machine_, "its AOF is switched on");
  redis_->execute({"CONFIG", "SET", "appendonly", "yes"});
  disk_.on_switched_on(redis_->data());
  rewrite_ends_ = world_.scheduler.now() + rewrite_takes;
}

void RedisServer::configure_aof() {
  setup_.saves_beside_aof = has_save_points();
  setup_.persistence = Persistence::kAof;
}

void RedisServer::write_snapshot(const Snapshot& snapshot) {
  disk_.snapshot = snapshot;
  disk_.snapshot_at = world_.scheduler.now();
}

void RedisServer::cron() {
  redis_->on_cron();
  if (has_aof() && !redis_->loading()) mind_aof();
  run_at(world_.scheduler.now() + ms(100), [this] { cron(); });
}

void RedisServer::mind_aof() {
  const Time now = world_.scheduler.now();
  if (disk_.rewrites() && now >= rewrite_ends_) {
    world_.trace(machine_, "its AOF is rewritten");
    disk_.end_rewrite(redis_->data(), now);
  }
  if (now < next_flush_) return;
  next_flush_ = now + seconds_of(1);
  disk_.flush(redis_->data(), now);
}

bool RedisServer::has_held(WriteId id) const {
  return (redis_ && redis_->data().holds(id)) || (id < held_.size() && held_[id]);
}

bool RedisServer::has_appended(WriteId id) const {
  return (redis_ && disk_.appends() && redis_->data().holds(id)) ||
         (id < appended_.size() && appended_[id]);
}

Position RedisServer::latest_checkpoint() const {
  return std::max(held_checkpoint_, redis_ ? redis_->data().checkpoint() : Position{});
}

void RedisServer::note_held() {
  held_checkpoint_ = latest_checkpoint();
  const std::vector<bool>& has = redis_->data().has;
  if (held_.size() < has.size()) held_.resize(has.size());
  appended_.resize(held_.size());
  for (std::size_t id = 0; id < has.size(); ++id) {
    if (has[id]) held_[id] = true;
    if (has[id] && disk_.appends()) appended_[id] = true;
  }
}

void RedisServer::kill(Time linger) {
  if (!redis_) return;
  note_held();
  world_.trace(machine_, "redis killed, " + std::to_string(redis_->data().count) + " writes");
  if (has_aof()) disk_.write(redis_->data(), world_.scheduler.now());
  ++generation_;
  forgot = true;
  world_.tcp.stop_listening({machine_, kRedisPort});
  for (const auto& each : connections_) each->linger(linger);
  connections_.clear();
  redis_->close_all();
  redis_.reset();
  world_.on_redis_gone(machine_);
}

// Redis does not end while it writes its first AOF. An operator kills it then. Azimuth and the
// kubelet wait for that rewrite, which takes no time here.
void RedisServer::shut_down(bool must_save) {
  if (!redis_) return;
  const Time now = world_.scheduler.now();
  const bool is_loaded = !redis_->loading();
  if (is_aof_on() && !disk_.appends() && is_loaded && run_by() != RunBy::kOperator)
    disk_.end_rewrite(redis_->data(), now);
  if (has_aof()) disk_.flush(redis_->data(), now);
  if (is_loaded && (must_save || has_save_points())) write_snapshot(redis_->snapshot());
  kill();
}

// The kernel may have written the AOF's tail by itself.
void RedisServer::lose_power() {
  kill();
  if (has_aof() && !fsyncs_always() && world_.random.chance(0.8)) disk_.lose_tail();
}

void RedisServer::save() {
  if (!redis_ || redis_->loading()) return;
  if (has_save_points()) write_snapshot(redis_->snapshot());
  if (!is_aof_on() || disk_.rewrites()) return;
  disk_.begin_rewrite();
  rewrite_ends_ = world_.scheduler.now() + rewrite_takes;
}

void RedisServer::pause(Time until) { standstill_.stop(until); }

void RedisServer::set_disk(RedisDisk disk) {
  files_harmed_at_ = world_.scheduler.now();
  disk_ = std::move(disk);
  disk_.lose_tail();
}

void RedisServer::post(Time delay, std::function<void(FakeRedis&)> happen) {
  run_at(world_.scheduler.now() + delay, [this, happen = std::move(happen)] { happen(*redis_); });
}

void RedisServer::run_at(Time when, std::function<void()> happen) {
  world_.scheduler.at(when, [this, generation = generation_, happen = std::move(happen)] {
    run(generation, happen);
  });
}

void RedisServer::run(std::uint64_t generation, const std::function<void()>& happen) {
  if (generation != generation_ || !redis_) return;
  standstill_.run([this, generation, happen] {
    if (generation == generation_ && redis_) happen();
  });
}

std::shared_ptr<Wire> RedisServer::dial(const std::string& host, std::uint16_t port) {
  const std::size_t to = host == "127.0.0.1" ? machine_ : std::stoul(host.substr(host.rfind('.') + 1));
  return world_.dial_primary(machine_, {to, port});
}

void RedisServer::on_full_sync(const Snapshot& incoming) {
  world_.on_full_sync(machine_, incoming);
  note_held();
  // The file of a full sync stays behind as dump.rdb, unless Redis is told to delete it and has no
  // persistence of its own.
  if (has_save_points() || is_aof_on() || redis_->config_is("rdb-del-sync-files", "no"))
    write_snapshot(incoming);
  if (!is_aof_on()) return;
  disk_.on_full_sync(redis_->data(), world_.scheduler.now());
  rewrite_ends_ = world_.scheduler.now() + rewrite_takes;
}

void RedisServer::freeze(Time until) {
  pause(until);
  thaws_ = std::max(thaws_, until);
}

// The generation serves as the process's id.
std::optional<ProcessSight> RedisServer::sight_of(std::uint64_t id) const {
  if (!redis_ || id != generation_) return std::nullopt;
  return ProcessSight{"redis-server", world_.scheduler.now() < thaws_ ? 'T' : 'R'};
}

std::string RedisServer::process_info() const {
  if (!setup_.is_visible) return {};
  return "process_id:" + std::to_string(generation_) +
         "\r\nexecutable:/usr/bin/redis-server\r\nused_cpu_sys:0.0\r\nused_cpu_user:0.0\r\n";
}

std::string RedisServer::aof_info() const { return disk_.info(redis_->data()); }

bool RedisServer::writes_delete() const { return world_.deleting; }

void RedisServer::on_fence_lifted() { world_.on_fence_lifted(machine_); }

void RedisServer::on_demoted() { world_.items.unblock(machine_); }

void RedisServer::on_message(WriteId id) { world_.items.deliver(machine_, id); }

void RedisServer::on_broken(const std::string& what) { world_.fail(machine_, "broken", what); }

}  // namespace azimuth::sim
