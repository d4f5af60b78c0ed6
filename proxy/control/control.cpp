#include "proxy/control/control.h"

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdlib>
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/control/system/file_limit.h"
#include "proxy/data/worker.h"
#include "proxy/group/follow/following.h"
#include "proxy/group/follow/shard_watch.h"

namespace azimuth {
namespace {

constexpr Duration kTickEvery = seconds(1);
constexpr uint64_t kCheckDrainMs = 100;
constexpr uint64_t kDepartTickMs = 10;
constexpr uint64_t kDepartMsMax = 1000;
constexpr std::array<int, 3> kSignals = {SIGTERM, SIGINT, SIGHUP};

const char* name_of_signal(int number) { return number == SIGTERM ? "SIGTERM" : "SIGINT"; }

}  // namespace

Control::Control(Process& process, const RunOptions& options,
                 std::shared_ptr<const Settings> settings, std::vector<std::string> listening,
                 std::optional<Membership> membership)
    : process_(process),
      options_(options),
      own_(*settings),
      settings_(std::move(settings)),
      in_force_(settings_),
      certificates_(options.certificates, options.tls),
      files_(options.stamps),
      edits_(options.config_file, options.overrides),
      file_password_(options.settings.redis ? options.settings.redis->password : ""),
      front_door_(process.directory, *settings_, std::move(listening)) {
  set_silence_rule(SilenceRule::of(*settings_));
  AZIMUTH_CHECK(uv_loop_init(&loop_) == 0);
  loop_.data = this;
  mailbox_.open(&loop_, [this] { mailbox_.run(); });
  tick_.open(&loop_, [this] { on_tick(); });
  drain_tick_.open(&loop_, [this] { check_drain(); });
  for (uv_signal_t& each : signals_) uv_signal_init(&loop_, &each);
  if (membership) {
    make_group(std::move(*membership));
    topology_ = group_->topology();
  } else if (settings_->follow || settings_->shards) {
    make_following();
  } else {
    topology_ = std::make_shared<const Topology>(
        single_redis(settings_->node.id, settings_->node.zone, settings_->node.region,
                     settings_->redis->address));
  }
  refresh_board();
  process_.post_to_control = [this](std::function<void()> task) { mailbox_.post(std::move(task)); };
  process_.on_secret_judged = process_.posted(std::bind_front(&Control::on_secret_judged, this));
  process_.status_json = [this](bool with_info) {
    NodeReport node = board_.read();
    if (!with_info) return status_json_without_info(node);
    if (node.cluster) hide_users_and_clients(*node.cluster);
    return status_json(node, metrics());
  };
  process_.info_section = [this] { return info_section(board_.read(), metrics()); };
}

Control::~Control() {
  finish();
  uv_run(&loop_, UV_RUN_DEFAULT);
  AZIMUTH_CHECK(uv_loop_close(&loop_) == 0);
}

Outcome Control::open() {
  for (size_t i = 0; i < kSignals.size(); ++i) {
    uv_signal_start(
        &signals_[i],
        [](uv_signal_t* handle, int number) {
          static_cast<Control*>(handle->loop->data)->on_signal(number);
        },
        kSignals[i]);
  }
  if (settings_->admin || group_) {
    site_ = std::make_unique<live::Site>(
        settings_->node.id, [this] { return node_status(); }, process_.load_samples,
        group_ ? &group_->messenger() : nullptr);
  }
  if (group_) {
    if (Outcome opened = wiring_->open(); !opened.ok()) return opened;
    in_force_ = settings_;
  }
  if (Outcome opened = front_door_.open(&loop_); !opened.ok()) return opened;
  if (!settings_->admin) return Done{};
  admin_ = std::make_unique<AdminServer>(
      &loop_, [this](std::string_view path) { return admin_response(path); }, HttpLimits{},
      [this](std::string_view path, std::string_view query) { return admin_action(path, query); },
      [this](std::string_view authorization) { return may_operate(authorization); });
  admin_->set_settings(*settings_->admin);
  admin_->transfers().surroundings = [this] { return surroundings(); };
  Outcome opened = admin_->listen(settings_->admin->address);
  if (!opened.ok() && options_.spare_admin) opened = admin_->listen(*options_.spare_admin);
  if (opened.ok()) log_info("admin_open", {{"addr", to_string(admin_->bound())}});
  return opened;
}

void Control::run(const SocketAddress& redis) {
  pulses_.start(process_.workers.size());
  tick_.start(0);
  redis_address_ = redis;
  if (group_) group_->start(process_.tls);
  if (group_ && settings_->redis) use_password(group_->config().set_login(*settings_->redis));
  read_users();
  start_listener_secrets();
  start_watch(redis);
  follow_name();
  if (following_) following_->start(process_.tls);
  uv_run(&loop_, UV_RUN_DEFAULT);
}

void Control::worker_ended(size_t index) {
  mailbox_.post([this, index] {
    pulses_.on_ended(index);
    if (pulses_.running() == 0) depart();
  });
}

void Control::on_beat(Instant now) {
  if (!tick_.running()) return;
  ticks_.on_beat(now);
  tick_.start(ms_until(ticks_.due(), now));
  if (watch_) watch_->on_beat();
}

void Control::on_tick() {
  const Instant now = clock_now();
  ticks_.on_run(now, kTickEvery);
  tick_.start(ms_until(ticks_.due(), now));
  event_log().on_tick();
  free_memory_.on_tick(uv_now(&loop_));
  if (!listener_secrets_.runs_command())
    reap_orphans(supervised_ != nullptr ? supervised_->pid() : 0);
  take_pulses();
  if (wiring_) wiring_->on_tick();
  if (wiring_ && watch_) wiring_->on_probe(watch_->probe());
  if (addresses_) addresses_->update();
  if (!shutdown_.begun() && hold_ms_for(*settings_) != settings_->hold.timeout_ms)
    put_in_force(own_);
  watch_open_files(*settings_);
  if (!shutdown_.begun()) watch_secrets();
  if (!shutdown_.begun()) edits_.look();
  if (!shutdown_.begun()) gather_findings();
  refresh_board();
  certificates_.warn_of_expiry(*settings_);
  if (site_) site_->on_tick(board_.read(), metrics());
  watch_machine();
}

void Control::on_signal(int number) {
  if (number != SIGHUP) return drain(number);
  if (!shutdown_.begun()) reload();
}

// --- the local Redis ---------------------------------------------------------------------------

void Control::supervise(SupervisedRedis& redis) {
  supervised_ = &redis;
  supervision_ = std::make_unique<Supervision>(&loop_, redis, *settings_->redis, [this] {
    return group_ && !group_->after_leave() && has_primary_to_copy(group_->view(), group_->state());
  });
  if (group_ != nullptr) {
    if (redis.awaits_aof()) group_->expect_aof();
    if (redis.has_changed_files()) group_->note_changed_files();
    return group_->config().learn_edits_from([&redis] { return redis.take_added_directives(); });
  }
  process_.shared_config.ask =
      process_.posted([this](const config::Request& request, Duration within, const auto& take) {
        supervision_->request(request, within, topology_->epoch, take);
      });
}

void Control::start_watch(const SocketAddress& redis) {
  watch_.reset();
  const std::optional<RedisSettings> watched = watched_redis();
  if (!watched) return process_.free_connections.store(UINT32_MAX);
  RedisWatch::Hooks hooks;
  hooks.on_event = [this](const RedisEvent& event) { on_redis_event(event); };
  hooks.on_news = [this] {
    if (!settings_->cluster && !settings_->follow && !settings_->shards) name_single_redis();
    refresh_board();
  };
  hooks.on_address = [this](const SocketAddress& address) { on_redis_address(address); };
  hooks.on_commands = [this](const std::shared_ptr<const ExtraCommands>& extra) {
    process_.post_to_workers([extra](Worker& each) { each.set_extra_commands(extra); });
  };
  hooks.on_free_connections = [this](uint32_t count) { process_.free_connections = count; };
  if (group_) {
    hooks.on_direct_clients = std::bind_front(&Group::on_direct_clients, group_);
    hooks.on_startup = [this](const std::vector<ParsedReply>& replies) {
      group_->config().set_startup(startup_in(replies));
    };
  }
  watch_ = std::make_unique<RedisWatch>(&loop_, *watched, redis, std::move(hooks),
                                        process_.tls.target(watched->address));
  if (!settings_->cluster && !settings_->follow && !settings_->shards) watch_->accept_any_role();
  watch_->start();
}

void Control::on_redis_event(const RedisEvent& event) {
  using enum RedisEventKind;
  constexpr std::array kTroubles = {kDown, kStuck, kRestarted, kRefused, kWritesFail};
  const bool is_trouble = std::ranges::count(kTroubles, event.kind) != 0;
  const LogLevel level = is_trouble ? LogLevel::kWarn : LogLevel::kInfo;
  const std::string address = to_string(watched_redis()->address);
  if (event.kind == kUp) {
    const RedisState& state = watch_->probe().state();
    log_event(level, to_string(event.kind),
              {{"addr", address},
               {"version", state.version},
               {"run_id", state.run_id},
               {"role", to_string(state.role)}});
    if (const std::string hint = trouble_with_mode(); !hint.empty()) {
      log_warning("redis_is_cluster_node", {{"advice", hint}});
    }
  } else if (event.kind == kRefused && event.reason.starts_with("NOAUTH")) {
    log_event(level, to_string(event.kind),
              {{"addr", address},
               {"reason", event.reason},
               {"advice",
                "give azimuth a login of its own, by --password or redis.password, so that it can "
                "watch Redis; clients still log in by themselves"}});
  } else {
    log_event(level, to_string(event.kind), {{"addr", address}, {"reason", event.reason}});
  }
}

// Workers may reach a restarted Redis before the watch does, so until then it has a name of its
// own.
void Control::name_single_redis() {
  const std::string name = watch_->answered() ? watch_->probe().state().run_id : "unknown";
  if (name.empty() || name == topology_->process) return;
  if (!watch_->answered() && topology_->process.empty()) return;  // it may never tell
  Topology topology = *topology_;
  topology.process = name;
  set_topology(std::make_shared<const Topology>(std::move(topology)));
}

void Control::on_redis_address(const SocketAddress& address) {
  if (following_ || address == redis_address_) return;  // a follower resolves names itself
  log_info("redis_address", {{"name", to_string(settings_->redis->address)},
                             {"addr", address_text(address, false)}});
  redis_address_ = address;
  set_topology(topology_);
}

// Gives up on Redis's machine once it has been silent for about hold_timeout_ms, since by then
// requests to it have waited as long as they may.
void Control::watch_machine() {
  const uint64_t silent_ms = watch_ ? watch_->machine_silent_ms() : 0;
  if (silent_ms == 0 ||
      silent_ms + static_cast<uint64_t>(kTickEvery.ms) <= settings_->hold.timeout_ms)
    return;
  watch_->give_up_machine("its machine has not answered for " + std::to_string(silent_ms) + " ms");
  process_.post_to_workers(
      [silent_ms](Worker& each) { each.backend().on_machine_gone(silent_ms); });
}

// --- a cluster, a followed group, a Redis Cluster or a moving name -----------------------------

void Control::make_group(Membership membership) {
  GroupWiring::Hooks hooks;
  hooks.on_topology = [this](const auto& topology) { set_topology(topology); };
  hooks.on_news = [this] {
    refresh_board();
    if (shutdown_.stepping_down()) check_drain();  // perhaps nobody is left to hand over to
  };
  hooks.on_beat = [this](Instant now) { on_beat(now); };
  hooks.on_password = [this](const std::string& password) { use_password(password); };
  hooks.on_settings = [this] { use_settings(wiring_->settings()); };
  hooks.on_in_force = std::bind_front(&Control::on_in_force, this);
  // Only a Redis that this node starts is known to share this node's memory limit.
  if (runs_redis(*settings_)) membership.redis_memory_bytes = process_.memory_bytes;
  wiring_ = std::make_unique<GroupWiring>(&loop_, process_, *settings_, std::move(membership),
                                          std::move(hooks));
  group_ = &wiring_->group();
  serve_join();
  // Kubernetes soon gives a pod's address to another pod, and the pods find each other by name.
  if (settings_->cluster->stateful_set.empty())
    addresses_ = std::make_unique<SavedAddresses>(*group_, *settings_->cluster);
  process_.ask_group =
      process_.posted([this](Wish::Kind kind, const auto& node, const auto& answer) {
        ask({kind, 0, node}, [answer](const OperationResult& result) { answer(result.text); });
      });
}

void Control::set_topology(const std::shared_ptr<const Topology>& topology) {
  topology_ = topology;
  if (wiring_) return wiring_->mail_topology(redis_address_);
  process_.post_to_workers([topology = topology_, address = redis_address_](Worker& each) {
    each.backend().set_topology(topology, address, 0);
  });
}

void Control::make_following() {
  const auto publish = [this](const auto& topology) { on_followed(topology); };
  if (settings_->follow) {
    auto group = std::make_unique<Following>(&loop_, *settings_->follow, process_.lease, publish);
    process_.await_copies = process_.posted([to = group.get()] { to->await_copies(); });
    process_.lease.safe.set_workers(settings_->node.workers,
                                    [this](unsigned index) { process_.workers[index]->wake(); });
    process_.worker_quiet = [](unsigned, std::uint64_t) {};  // Sentinel waits for nobody
    following_ = std::move(group);
  } else {
    auto watch =
        std::make_unique<ShardWatch>(&loop_, *settings_->shards, process_.shard_counts, publish);
    process_.doubt_shards = [to = watch.get()] { to->doubt(); };
    process_.await_copies = [] {};  // no replica is polled for its progress
    following_ = std::move(watch);
  }
  following_->set_settings(*settings_);
  topology_ = following_->topology();
}

// The primary is watched as a single Redis is: for its modules' commands, its disk and its machine.
void Control::on_followed(const std::shared_ptr<const Topology>& topology) {
  const Target target = target_of(*topology);
  const bool moved = !target.same_place(target_of(*topology_));
  redis_address_ = target.address;
  set_topology(topology);
  if (moved) start_watch(redis_address_);
  refresh_board();
}

// A cluster's member stays with the Redis that it controls.
void Control::follow_name() {
  if (group_ || following_) return;
  const Endpoint& name = settings_->redis->address;
  if (name.kind == Endpoint::Kind::kUnix || numeric_address(name)) return;
  MovingRedis::Hooks hooks;
  hooks.watch = [this]() -> const RedisWatch& { return *watch_; };
  hooks.watched = [this] { return redis_address_; };
  hooks.move_watch = process_.posted([this] {
    if (moving_) start_watch({});
  });
  hooks.move_clients = [this] {
    process_.post_to_workers([](Worker& each) { each.backend().follow_name(); });
  };
  moving_ = std::make_unique<MovingRedis>(&loop_, name, std::move(hooks));
}

std::optional<RedisSettings> Control::watched_redis() const {
  std::optional<RedisSettings> redis = settings_->redis;
  if (!following_ || !redis) return redis;
  const Member* const primary = topology_->primary_member();
  if (primary == nullptr) return std::nullopt;
  redis->address = primary->redis;
  return redis;
}

// --- the end -----------------------------------------------------------------------------------

void Control::drain(int number) {
  const uint64_t now_ms = uv_now(&loop_);
  if (!shutdown_.begun()) {
    const auto go_on = [this, number] {
      if (!shutdown_.begun()) drain(number);
    };
    if (group_ && group_->delay_stop([this, go_on] { mailbox_.post(go_on); })) return;
    shutdown_.begin(now_ms, settings_->limits.drain_timeout_ms);
    log_info("draining", {{"signal", name_of_signal(number)},
                          {"clients", process_.clients.load(std::memory_order_relaxed)},
                          {"timeout_ms", settings_->limits.drain_timeout_ms}});
    refresh_board();  // withdraws the node from Sentinel and DNS
    if (group_) group_->prepare_to_stop();
    if (addresses_) addresses_->update();
    // A primary hands over first, so that its clients continue at the successor without errors.
    if (group_ && group_->leading()) step_down();
    drain_tick_.start(kCheckDrainMs, kCheckDrainMs);
    return check_drain();
  }
  // A second signal: stop waiting for outstanding replies.
  log_warning("drain_cut_short", {{"signal", name_of_signal(number)}});
  drain_workers();
  shutdown_.hurry(now_ms);
  process_.post_to_workers([](Worker& each) { each.drain().cut_short(); });
}

// Most of the time allowed is for replicas to catch up, the rest for the hand-over.
void Control::step_down() {
  const uint64_t within_ms =
      shutdown_.begin_step_down(uv_now(&loop_), settings_->limits.drain_timeout_ms);
  group_->step_down(
      [this](const OperationResult& result) {
        if (!shutdown_.stepping_down()) return;
        if (result.done()) {
          log_info("stepped_down", {{"epoch", topology_->epoch}});
        } else {
          log_warning("not_stepped_down", {{"reason", result.text}});
        }
        shutdown_.end_step_down();
        check_drain();
      },
      milliseconds(static_cast<std::int64_t>(within_ms * 4 / 5)));
}

void Control::drain_workers() {
  if (shutdown_.begin_drain()) process_.post_to_workers([](Worker& each) { each.stop(); });
}

void Control::check_drain() {
  const bool alone = shutdown_.stepping_down() && !group_->has_successor();
  if (alone || shutdown_.step_down_overdue(uv_now(&loop_))) {
    log_event(alone ? LogLevel::kInfo : LogLevel::kWarn, "not_stepped_down",
              {{"reason", alone ? "all others have left" : "it takes too long"}});
    shutdown_.end_step_down();
  }
  const bool clients_move = shutdown_.serves_on(uv_now(&loop_)) && process_.clients != 0 &&
                            process_.directory.read()->redirects_clients();
  if (!shutdown_.stepping_down() && !clients_move) drain_workers();
  if (!shutdown_.stuck(uv_now(&loop_))) return;
  log_error("drain_stuck", {{"clients", process_.clients.load(std::memory_order_relaxed)},
                            {"workers", pulses_.running()}});
  event_log().flush();
  std::_Exit(1);
}

// Runs once the workers have ended: restores Redis's settings and says goodbye to the group.
void Control::depart() {
  if (admin_) admin_->transfers().jobs.close();
  if (!group_) return finish();
  read_key_file();  // a key that was replaced just before a restart must be remembered too
  site_->leave();
  group_->stop();
  tick_.stop();
  drain_tick_.stop();
  departure_.open(&loop_, [this, deadline_ms = uv_now(&loop_) + kDepartMsMax] {
    if (group_->has_stopped() || uv_now(&loop_) >= deadline_ms) finish();
  });
  departure_.start(0, kDepartTickMs);
}

void Control::finish() {
  if (!tick_.is_open()) return;
  if (group_) group_->close();
  if (following_) following_->close();
  moving_.reset();
  if (watch_) watch_->close();
  if (supervision_) supervision_->close();
  password_trial_.reset();
  listener_secrets_.close();
  if (admin_) admin_->close();
  front_door_.close();
  mailbox_.close();
  tick_.close();
  drain_tick_.close();
  departure_.close();
  for (uv_signal_t& each : signals_) uv_close(reinterpret_cast<uv_handle_t*>(&each), nullptr);
}

}  // namespace azimuth
