#include "proxy/group/config/config_keeper.h"

#include <algorithm>
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/base/script_name.h"
#include "proxy/group/topology_of.h"
#include "proxy/redis/handshake.h"
#include "proxy/redis/rights.h"

namespace azimuth {
namespace {

constexpr std::size_t kUsersMax = 4'000'000;
constexpr std::size_t kConfigReplyBytesMax = 1024 * kMiB;
constexpr Duration kConfigReconnectAfter = milliseconds(100);
constexpr Duration kConfigConnectTimeout = seconds(2);

}  // namespace

config::Startup startup_in(const std::vector<ParsedReply>& replies) {
  std::vector<config::Reply> converted(replies.size());
  std::ranges::transform(replies, converted.begin(), config_reply);
  return config::read_startup(converted);
}

ConfigKeeper::ConfigKeeper(uv_loop_t* loop, const Settings& settings, const StateFile& file,
                           KeyChange& keys, Messenger& messenger, MemberRedis& redis, Lease& lease,
                           Hooks hooks)
    : settings_{settings.node.id,
                settings.redis.has_value(),
                settings.redis.has_value() || votes(settings),
                milliseconds(settings.cluster->lease_ms),
                password_hash,
                keys.cipher([this] {
                  machine_->reseal();
                  turns_.run();
                })},
      file_(file),
      messenger_(messenger),
      redis_(redis),
      lease_(lease),
      hooks_(std::move(hooks)),
      turns_(loop),
      client_(loop, client_hooks(), kConfigReplyBytesMax, kUsersMax) {}

Outcome ConfigKeeper::open() {
  const Result<std::string> bytes = settings_.keeps_record ? file_.load_bytes(saved::kConfig)
                                                           : Result<std::string>(std::string());
  if (!bytes.ok()) return bytes.error();
  Result<config::Store> store = config::Store::load(*bytes, settings_.cipher);
  if (!store.ok()) return file_.damaged(saved::kConfig, store.error().message);
  // Encrypt the passwords again, since the cluster key may have changed while the node was down.
  if (!store->passwords.empty()) store->rewrite();
  machine_ = std::make_unique<config::ClusterConfig>(settings_, std::move(*store));
  return Done{};
}

void ConfigKeeper::start() {
  turns_.start({.round = [this](Instant now) { run_round(now); },
                .next_wakeup =
                    [this](Instant now) {
                      if (alone_) return kNever;
                      const bool dials = settings_.has_redis && !connected_;
                      return std::min({machine_->next_wakeup(now), save_.next_wakeup(now),
                                       dials ? connect_at_ : kNever});
                    },
                .on_timer = [this] { turns_.run(); }});
  turns_.run();
}

void ConfigKeeper::close() {
  turns_.close();
  client_.close();
  connected_ = false;
  requests_.clear();
}

// --- inputs

void ConfigKeeper::on_group(const GroupView& view, const GroupState& state, bool peers_changed) {
  const bool adopted = state.adopted;
  const std::string& run_id = redis_.reported_facts().run_id;
  const bool in_sync = !view.leading && is_readable(redis_.reported_facts(), view);
  machine_->redis().on_data(state, redis_.reported_facts(), view, in_sync);
  const NodeRecord& self = messenger_.gossip().self();
  const std::pair merging(self.splits, self.has_unmerged);
  peers_changed = std::exchange(own_merging_, merging) != merging || peers_changed;
  if (!peers_changed && view == sight_.view && run_id == sight_.run_id && adopted == sight_.adopted)
    return;
  if (peers_changed || view.electorate != sight_.view.electorate ||
      view.leader != sight_.view.leader || view.epoch != sight_.view.epoch) {
    sight_ = config_sight(self, messenger_.gossip().nodes(), view);
  }
  sight_.view = view;
  sight_.run_id = run_id;
  sight_.adopted = adopted;
  sight_.is_new = state.forks.empty();
  // Redis has a new run id, so reconnect. If the old process vanished with its machine, the old
  // connection would still look open.
  if (run_id != connected_to_ && !connected_to_.empty()) disconnect();
  if (run_id != std::exchange(connected_to_, run_id) && client_.socket().closed()) connect_at_ = {};
  machine_->on_group(clock_now(), sight_);
  turns_.run();
}

void ConfigKeeper::on_beat(Instant now) {
  if (alone_) return;
  machine_->on_beat(now);
  if (machine_->next_wakeup(now) <= now) turns_.run();
}

void ConfigKeeper::on_datagram(Instant now, const Envelope& envelope) {
  if (alone_) return;
  machine_->on_datagram(now, std::string(envelope.sender), envelope.body);
  turns_.run();
}

std::string ConfigKeeper::answer(std::string_view question) {
  if (alone_) return {};
  std::string bytes = machine_->answer(clock_now(), question);
  turns_.run();
  return bytes;
}

void ConfigKeeper::request(config::Request request, Duration within, TakeVerdict take) {
  if (alone_) {
    using Kind = config::Verdict::Kind;
    if (request.values) return take({Kind::kRefused, "`azimuth leave` has dissolved the cluster"});
    return take({request.step == config::Request::Step::kCommit ? Kind::kDone : Kind::kAlone});
  }
  // Extend the timeout for a commit. If a member does not confirm the change, the commit must wait
  // until that member's time-limited permission to serve reads has expired.
  if (!request.leader.empty() || request.change.align)
    within = within + milliseconds(3 * machine_->longest_lease().ms);
  if (request.values) within = within + machine_->values_take_max();
  const std::uint64_t id = random_();
  requests_.emplace(id, std::move(take));
  machine_->request(clock_now(), id, std::move(request), within);
  turns_.run();
}

void ConfigKeeper::set_settings(const Settings& settings) {
  machine_->set_initial(settings.cluster->initial_durability);
  turns_.run();
}

void ConfigKeeper::on_in_force(config::RecordVersion version) {
  machine_->on_in_force(version);
  turns_.run();
}

std::string ConfigKeeper::set_login(const RedisSettings& redis) {
  machine_->set_login(redis.username, redis.password);
  password_ = machine_->password();
  turns_.run();
  return password_;
}

void ConfigKeeper::set_user_files(const config::Folder& folder) {
  machine_->set_user_files(folder);
  turns_.run();
}

void ConfigKeeper::set_alone(bool alone) {
  alone_ = alone;
  if (!alone) return turns_.run();
  lease_.users_process = Lease::kAnyProcess;
  disconnect();
  for (const auto& [id, take] : std::exchange(requests_, {})) {
    take({config::Verdict::Kind::kUncertain, "the cluster was dissolved"});
  }
}

std::vector<config::Note> ConfigKeeper::notes() const {
  return machine_ ? machine_->notes(clock_now()) : std::vector<config::Note>();
}

// --- running the state machine

void ConfigKeeper::run_round(Instant now) {
  if (alone_) return;
  if (settings_.has_redis && !connected_ && now >= connect_at_) {
    connect_at_ = now + kConfigConnectTimeout;
    redis_.control().dial(client_);
  }
  if (const std::optional<Outcome> saved = save_.take_result()) {
    machine_->on_saved(now, *saved);
    send(std::exchange(held_commands_, {}));
  }
  config::Outbox outbox = machine_->turn(now, std::bind_front(&ConfigKeeper::start_save, this));
  if (save_.pending() && !outbox.commands.empty())
    held_commands_ = std::exchange(outbox.commands, {});
  publish(now);
  carry_out(std::move(outbox));
}

std::optional<Outcome> ConfigKeeper::start_save(const config::Save& save) {
  save_.start([this, save] {
    return save.replaces ? file_.replace(saved::kConfig, save.bytes)
                         : file_.append(saved::kConfig, save.bytes, save.durable);
  });
  return save_.take_result();
}

void ConfigKeeper::publish(Instant now) {
  const Instant until = machine_->reads_until();
  const std::uint64_t left_ms = ms_until(until, clock_now());
  lease_.reads_until_ms = until == kNever ? UINT64_MAX
                          : left_ms == 0  ? 0
                                          : uv_now(turns_.loop()) + left_ms;
  if (machine_->password() != password_) hooks_.on_password(password_ = machine_->password());
  // Workers check that a new connection has reached the Redis process that has the cluster's users.
  // If the check needs a password, the connection must log out afterwards with RESET
  // (redis/handshake.h). A Redis without RESET cannot be checked in this way, so any process is
  // accepted.
  const bool provable = password_.empty() || has_reset(redis_.reported_facts().release);
  lease_.users_process = !connected_ || !machine_->has_recorded_users() ? Lease::kNoProcess
                         : provable                                     ? process_of(sight_.run_id)
                                                                        : Lease::kAnyProcess;
  // If Redis restarts with an outdated password, it also refuses the login of RedisControl, which
  // has a separate connection. So tell RedisControl as soon as Redis accepts azimuth's password
  // again.
  const bool worked = std::exchange(login_works_, machine_->login_works());
  if (login_works_ && !worked) redis_.control().on_login_works();
  const bool replica = settings_.has_redis && sight_.view.leader != settings_.node;
  const Standing standing{machine_->may_lead(),      replica && now >= until,
                          machine_->reluctant(),     machine_->members_differ(),
                          machine_->users_alike(),   machine_->caught_up(),
                          machine_->stamp_in_force()};
  if (std::exchange(standing_, standing) != standing) hooks_.on_news();
}

void ConfigKeeper::carry_out(config::Outbox outbox) {
  if (turns_.closing()) return;
  for (const Event& event : outbox.events) {
    log_event(event.level, event.name, {{"text", event.text}});
  }
  send(outbox.commands);
  if (outbox.applied) hooks_.on_applied();
  if (outbox.values_changed) hooks_.on_values();
  for (const config::ValuesChange& change : outbox.values_set) hooks_.on_values_set(change);
  for (const config::Outbox::Send& each : outbox.datagrams) {
    messenger_.send(DatagramKind::kConfig, messenger_.address_of(each.to), each.bytes);
  }
  for (config::Outbox::Send& each : outbox.questions) {
    const NodeRecord* const record = messenger_.gossip().find(each.to);
    hooks_.ask({each.to, messenger_.address_of(each.to), record != nullptr ? record->boot : 0},
               std::move(each.bytes), [this, number = each.number](const std::string& bytes) {
                 machine_->on_answer(clock_now(), number, bytes);
                 turns_.run();
               });
  }
  for (const auto& [id, verdict] : outbox.verdicts) {
    if (const auto request = requests_.extract(id)) request.mapped()(verdict);
  }
}

// --- the connection to Redis

void ConfigKeeper::disconnect() {
  client_.close();
  if (std::exchange(connected_, false)) machine_->redis().on_disconnected();
  held_commands_.clear();
  ++connections_;
  connect_at_ = clock_now() + kConfigReconnectAfter;
}

void ConfigKeeper::send(const std::vector<config::Command>& commands) {
  if (!connected_ || commands.empty()) return;
  if (commands.front() == config::Command{"CONFIG", "REWRITE"}) {
    return redis_.control().rewrite_config([this, of = connections_](const std::string& error) {
      if (of == connections_) machine_->redis().on_reply(clock_now(), {error, {}, !error.empty()});
      turns_.run();
    });
  }
  client_.send(commands);
}

RedisClient::Hooks ConfigKeeper::client_hooks() {
  RedisClient::Hooks hooks;
  hooks.on_open = [this] {
    connected_ = true;
    machine_->redis().on_connected();
    turns_.run();
  };
  hooks.on_lost = [this](std::string_view, int) {
    disconnect();
    turns_.run();
  };
  hooks.on_reply = [this](const ParsedReply& reply) {
    machine_->redis().on_reply(clock_now(), config_reply(reply));
  };
  hooks.after_bytes = [this] { turns_.run(); };
  return hooks;
}

}  // namespace azimuth
