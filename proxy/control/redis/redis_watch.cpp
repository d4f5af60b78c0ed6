#include "proxy/control/redis/redis_watch.h"

#include <malloc.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "health/config/startup.h"
#include "health/redis/server_release.h"
#include "proxy/base/log.h"
#include "proxy/net/silence_watch.h"
#include "session/info_fields.h"

namespace azimuth {
namespace {

// The limit on an array in a reply. It leaves ample room: the reply to COMMAND has 240 entries in
// Redis 7.0.
constexpr size_t kArrayElementsMax = 65536;
constexpr size_t kKeySpecsAt = 8, kSubcommandsAt = 9;  // indexes in a COMMAND entry (Redis 7.0+)
// A placeholder run_id for a Redis that reports none, for example because an ACL forbids INFO.
constexpr std::string_view kNameless = "nameless";
constexpr Duration kLoginAgainAfter = seconds(2);
constexpr uint64_t kNamePollMs = 100;
// The minimum time between two reconnects that MovingRedis forces on the RedisWatch. RedisWatch
// does its own DNS lookup, which may still return the old address. Without this pause RedisWatch
// would then be made to reconnect over and over.
constexpr Duration kWatchStays = seconds(2);

DirectClients unlisted() { return {{}, {}, true}; }

int small_int(const ParsedReply& reply) {
  constexpr int64_t kMost = 1 << 20;
  return static_cast<int>(std::clamp(reply.integer, -kMost, kMost));
}

uint32_t free_connections_in(std::string_view info) {
  const auto count = [info](std::string_view key) {
    return std::clamp<int64_t>(parse_integer(info_value(info, key)).value_or(0), 0, UINT32_MAX);
  };
  const int64_t most = count("maxclients");
  const int64_t taken = count("connected_clients") + count("cluster_connections");
  return most == 0 ? UINT32_MAX : static_cast<uint32_t>(most - std::min(most, taken));
}

void append_commands(const ParsedReply& list, std::vector<BackendCommand>& out) {
  for (const ParsedReply& entry : list.elements) {
    const std::vector<ParsedReply>& fields = entry.elements;
    if (out.size() >= ExtraCommands::kCommandsMax + kCommandCount) return;
    if (fields.size() < 6 || fields[0].kind != ParsedReply::Kind::kText) continue;
    BackendCommand& command = out.emplace_back();
    command.name = fields[0].text;
    command.arity = small_int(fields[1]);
    for (const ParsedReply& flag : fields[2].elements) command.flags.push_back(flag.text);
    command.first_key = small_int(fields[3]);
    command.last_key = small_int(fields[4]);
    command.key_step = small_int(fields[5]);
    if (fields.size() > kKeySpecsAt) {
      for (const ParsedReply& spec : fields[kKeySpecsAt].elements)
        command.key_specs.add(flattened(spec, KeySpecs::kWordsMax));
    }
    if (fields.size() > kSubcommandsAt) append_commands(fields[kSubcommandsAt], out);
  }
}

}  // namespace

std::vector<BackendCommand> backend_commands(const ParsedReply& reply) {
  std::vector<BackendCommand> commands;
  append_commands(reply, commands);
  return commands;
}

RedisWatch::RedisWatch(uv_loop_t* loop, const RedisSettings& settings, const SocketAddress& address,
                       Hooks hooks, TlsTarget tls)
    : loop_(loop),
      settings_(settings),
      hooks_(std::move(hooks)),
      probe_(milliseconds(settings.connect_timeout_ms)),
      random_(std::random_device{}()),
      found_(address),
      tls_(std::move(tls)),
      client_(loop, client_hooks(), kReplyBytesMax, kArrayElementsMax) {
  if (address.size != 0) client_.try_first(address);
  client_.set_login(settings.username, settings.password);
}

RedisClient::Hooks RedisWatch::client_hooks() {
  const auto on_refused = [this](const std::string& error) {
    const std::string user = settings_.username.empty() ? "default" : settings_.username;
    log_warning("redis_login_refused", {{"user", user}, {"reason", error}});
  };
  return {.on_open = [this] { on_connected(); },
          .on_lost = [this](std::string_view reason, int error) { on_lost(reason, error); },
          .on_reply = [this](const ParsedReply&) { lost("a reply to no question"); },
          .on_login_refused = on_refused,
          .on_wake = [this] { on_timer(); },
          .before_bytes = [this] { ever_heard_ = true; }};
}

void RedisWatch::start() {
  running_ = true;
  on_timer();
}

void RedisWatch::set_settings(const RedisSettings& settings) {
  const bool other_login =
      settings.username != settings_.username || settings.password != settings_.password;
  settings_ = settings;
  client_.set_login(settings.username, settings.password);
  if (!other_login || !running_) return;
  commands_of_.clear();
  replace("the settings have a new login");
}

void RedisWatch::on_beat() {
  probe_.on_beat(now());
  if (running_) client_.wake_in(ms_until(probe_.next_wakeup(), now()));
}

void RedisWatch::close() {
  running_ = false;
  drop_connection();
  client_.stop();
}

// --- running the actions that RedisProbe requests ----------------------------------------------

void RedisWatch::on_timer() {
  probe_.on_tick(now(), random_());
  carry_out();
}

void RedisWatch::carry_out() {
  while (running_) {
    ProbeOutbox outbox = probe_.take_outbox();
    const bool handshake_stalled = outbox.close && client_.socket().handshaking();
    if (outbox.close) drop_connection();
    for (RedisEvent& event : outbox.events) {
      if (handshake_stalled) event.reason += "; it does not answer the TLS handshake";
      if (event.kind == RedisEventKind::kUp) trouble_.clear();
      if (event.kind == RedisEventKind::kRestarted) list_clients_at_ = {};
      if (event.kind == RedisEventKind::kDown || event.kind == RedisEventKind::kStuck) {
        trouble_ = event.reason;
      }
      hooks_.on_event(event);
    }
    if (!outbox.events.empty()) hooks_.on_news();
    if (outbox.connect) client_.connect(settings_.address, tls_);
    const auto on_reply = [this](const ParsedReply& reply) { on_probe_reply(reply); };
    if (outbox.ask && client_.connected()) {
      client_.ask(kProbeCommands, on_reply);
      client_.ask({{"INFO"}}, [this](const ParsedReply& info) { on_usage_reply(info); });
    }
    if (outbox.ping && client_.connected()) client_.ask({{"PING"}}, on_reply);
    if (!outbox.close && !outbox.connect && !outbox.ask && outbox.events.empty()) break;
  }
  if (running_) client_.wake_in(ms_until(probe_.next_wakeup(), now()));
}

// --- connecting --------------------------------------------------------------------------------

void RedisWatch::on_connected() {
  silent_since_ms_ = 0;
  remote_fd_ = is_remote(client_.address()) ? client_.socket().fd() : -1;
  if (commands_of_ == kNameless) commands_of_.clear();
  if (std::exchange(found_, client_.address()) != client_.address()) hooks_.on_address(found_);
  login_again_at_ = now() + kLoginAgainAfter;
  probe_.on_connected(now());
  carry_out();
}

void RedisWatch::on_lost(std::string_view reason, int error) {
  if (error == RedisClient::kUnreadable) {
    // The reply could not be parsed. If it was the reply to COMMAND, a retry on the next connection
    // would fail the same way. Clearing the flag keeps drop_connection() from scheduling that
    // retry.
    commands_due_ = false;
    return lost(reason);
  }
  if (error == -ECONNREFUSED) silent_since_ms_ = 0;  // a refusal shows that the host is up
  // REDIS: a TLS port resets a connection that sends plain text. So a reset from a server that has
  // never sent us a byte suggests that redis.tls should be set.
  const bool may_want_tls = error == -ECONNRESET && !ever_heard_ && !tls_.context;
  replace(std::string(reason) + (may_want_tls ? "; if this is a TLS port, set redis.tls" : ""));
}

void RedisWatch::replace(std::string_view reason) {
  drop_connection();
  probe_.on_closed(now(), reason, random_());
  carry_out();
}

void RedisWatch::lost(std::string_view reason) {
  drop_connection();
  probe_.on_disconnected(now(), reason, random_());
  carry_out();
}

// Detects a dead host by its silence at the TCP level. A host that loses power or its network sends
// no reset, so connections to it would hang for many minutes. A busy or stopped Redis is not
// silent, because its kernel still answers.
//
// The test is made on RedisWatch's own connection, because that connection is nearly idle. A
// connection with heavy traffic can fill the buffers of a live host, which then drops packets and
// looks dead.
uint64_t RedisWatch::machine_silent_ms() {
  const uint64_t now_ms = uv_now(loop_);
  if (remote_fd_ >= 0) {  // without a connection, silent_since_ms_ keeps its last value
    // Even a live host can cause one retransmission (if a packet is lost) or a few unanswered TCP
    // probes (if it is far away). So only higher counts mean that the host is silent.
    const Hearing hearing = hearing_of(remote_fd_);
    const bool silent = hearing.probes > 3 || hearing.retransmits > 1;
    silent_since_ms_ = silent ? now_ms - hearing.heard_ms : 0;
  }
  const uint64_t silent_ms = silent_since_ms_ == 0 ? 0 : now_ms - silent_since_ms_;
  if (silent_ms == 0 || !client_.connected()) return silent_ms;
  // The host may be fine, with just this one connection broken. So reconnect first. A later call
  // reports the silence if the host does not answer the new attempt either.
  lost("its machine has not answered for " + std::to_string(silent_ms) + " ms");
  return 0;
}

void RedisWatch::give_up_machine(std::string_view reason) {
  remote_fd_ = -1;
  silent_since_ms_ = 0;
  if (client_.connected()) lost(reason);
}

void RedisWatch::drop_connection() {
  remote_fd_ = -1;
  if (std::exchange(commands_due_, false)) commands_of_.clear();
  client_.close();
  answered_ = false;
  startup_.clear();
}

// --- sending commands to Redis and handling the replies ----------------------------------------

// Handles the reply to INFO. If the list of modules has changed, COMMAND will be sent again.
void RedisWatch::on_usage_reply(const ParsedReply& reply) {
  if (reply.kind != ParsedReply::Kind::kText) return hooks_.on_free_connections(UINT32_MAX);
  const std::string_view info = reply.text;
  usage_ = read_usage(info);
  hooks_.on_free_connections(free_connections_in(info));
  const size_t at = info.find("# Modules");
  if (at == info.npos) return;
  const std::string_view modules = info.substr(at, info.find("\r\n\r\n", at) - at);
  if (!modules_.empty() && modules != modules_) commands_of_.clear();
  modules_ = modules;
}

void RedisWatch::on_probe_reply(const ParsedReply& reply) {
  probe_.on_reply(now(), flat_reply(reply), random_());
  carry_out();
  if (probe_.awaits_reply() || !client_.connected()) return;
  answered_ = true;
  const std::string why = why_unsupported(server_release(probe_.state().version, {}, {}));
  if (std::exchange(unsupported_, why) != why && !why.empty())
    log_error("redis_unsupported", {{"reason", why}});
  hooks_.on_news();
  // Retry a rejected login, because the password may have been set in Redis in the meantime.
  if (!login_error().empty() && now() >= login_again_at_) {
    login_again_at_ = now() + kLoginAgainAfter;
    client_.log_in();
  }
  ask_commands();
  ask_clients();
}

// Sends COMMAND once per Redis process, after its first probe. If Redis reports no run_id, a
// restart cannot be detected, so COMMAND is sent after every connect.
void RedisWatch::ask_commands() {
  const RedisRefusal refusal = probe_.state().refusal;
  if (probe_.loading() || refusal == RedisRefusal::kNoAuth || refusal == RedisRefusal::kBusy)
    return;
  const std::string& run_id = probe_.state().run_id;
  const std::string name(run_id.empty() ? kNameless : run_id);
  if (name == commands_of_) return;
  commands_of_ = name;
  if (hooks_.on_startup) {
    client_.ask(config::startup_questions(),
                [this](ParsedReply reply) { startup_.push_back(std::move(reply)); });
  }
  commands_due_ = true;
  client_.ask({{"COMMAND"}}, [this](ParsedReply reply) {
    commands_due_ = false;
    if (hooks_.on_startup) hooks_.on_startup(std::exchange(startup_, {}));
    on_commands_reply(std::exchange(reply, {}));
    ::malloc_trim(0);  // give back the megabytes that parsing the reply allocated
  });
}

void RedisWatch::ask_clients() {
  if (!hooks_.on_direct_clients || now() < list_clients_at_) return;
  if (probe_.loading() || probe_.state().refusal != RedisRefusal::kNone) return;
  // Schedule the next CLIENT LIST after the longest possible pause. That pause stays in force if
  // Redis refuses the command or the reply is too large. After a good reply, the callback below
  // chooses a new pause according to the reply's size.
  list_clients_at_ = now() + pause_after_list(kReplyBytesMax);
  std::optional<std::set<std::string>> own = own_connections_to(found_);
  if (!own) return hooks_.on_direct_clients(unlisted());
  client_.ask({{"CLIENT", "LIST"}}, [this, ours = std::move(*own)](const ParsedReply& reply) {
    if (reply.kind != ParsedReply::Kind::kText) return hooks_.on_direct_clients(unlisted());
    list_clients_at_ = now() + pause_after_list(reply.text.size());
    hooks_.on_direct_clients(read_direct_clients(reply.text, ours, found_.family() == AF_UNIX));
  });
}

void RedisWatch::on_commands_reply(const ParsedReply& reply) {
  if (reply.kind == ParsedReply::Kind::kError)
    return log_info("commands_unknown", {{"reason", reply.text}});
  const std::vector<BackendCommand> commands = backend_commands(reply);
  const auto extra = std::make_shared<const ExtraCommands>(commands);
  log_debug("commands_known", {{"listed", commands.size()}, {"extra", extra->size()}});
  hooks_.on_commands(extra);
}

// --- following a host name that resolves to a new address --------------------------------------

MovingRedis::MovingRedis(uv_loop_t* loop, const Endpoint& name, Hooks hooks)
    : hooks_(std::move(hooks)), name_(name), loop_(loop), timer_(loop, [this] { on_timer(); }) {
  served_.address = hooks_.watched();
  timer_.start(0, kNamePollMs);
}

void MovingRedis::on_timer() {
  const Instant now{static_cast<int64_t>(uv_now(loop_))};
  name_.poll(now, served_.address);
  const RedisProbe& probe = hooks_.watch().probe();
  const RedisState& state = probe.state();
  const SocketAddress watched = hooks_.watched();
  if (probe.status() == RedisStatus::kDown) return;  // the RedisWatch is already reconnecting
  if (watched == served_.address) {
    if (probe.reachable()) served_.run_id = state.run_id;
    served_.was_primary = served_.was_primary || state.role == RedisRole::kMaster;
    served_.deposed = served_.was_primary && state.role == RedisRole::kReplica;
    if (now < watch_stays_until_ || !name_.has_left(watched, served_.deposed)) return;
    watch_stays_until_ = now + kWatchStays;
    return hooks_.move_watch();
  }
  if (!probe.reachable() || !hooks_.watch().answered()) return;
  const bool same = !state.run_id.empty() && state.run_id == served_.run_id;
  if (!same && served_.address.size != 0) {
    if (!name_.has_left(served_.address, served_.deposed)) return;
    log_info("redis_moved", {{"from", address_text(served_.address, false)},
                             {"to", address_text(watched, false)}});
    hooks_.move_clients();
  }
  served_ = {watched, state.run_id};
}

}  // namespace azimuth
