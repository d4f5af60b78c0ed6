// The "pilot" (RedisPilot) is the state machine that chooses the commands for the local Redis. The
// "tap" is azimuth's own replication connection to that Redis.
#include "proxy/group/redis/redis_control.h"

#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/base/process_sight.h"

namespace azimuth {
namespace {

// The limit on the length of an array in a reply. It is sized for ROLE, whose reply has three
// elements for each replica. The reply to CONFIG GET has only two.
constexpr std::size_t kElementsMax = 3 * 1024;
// Redis's process is checked in /proc once Redis has sent nothing for this long. The value is just
// above the 500 ms at which an idle Redis is polled, so a healthy Redis causes no checks.
constexpr Duration kLookAfter = milliseconds(550);
constexpr Duration kLookEvery = milliseconds(80);
// A primary whose process does not run at all counts as down after this much silence. A short wait
// for the disk looks the same, so the limit leaves time for one.
constexpr Duration kStandstillMost = milliseconds(700);

bool is_dead_process(std::uint64_t process, const std::optional<ProcessSight>& sight) {
  return sight ? sight->state == 'Z' : is_process_gone(process);
}

}  // namespace

RedisControl::RedisControl(uv_loop_t* loop, const RedisSettings& settings,
                           std::string announce_host, std::uint16_t announce_port, Hooks hooks)
    : settings_(settings),
      hooks_(std::move(hooks)),
      pilot_(std::move(announce_host), announce_port, clock_now()),
      random_(std::random_device{}()),
      client_(loop, client_hooks(), kControlReplyBytesMax, kElementsMax),
      tap_(loop, tap_hooks()),
      stand_in_(loop, [this] {
        stand_in_.was_dialed() ? pilot_.on_dialed() : pilot_.on_stand_in_missed(clock_now());
        on_stand_in_port(0);
      }) {
  pilot_.set_login(settings.username, settings.password);
  client_.set_login(settings.username, settings.password);
}

RedisClient::Hooks RedisControl::client_hooks() {
  const auto on_refused = [this](const std::string& error) {
    hooks_.on_event({"redis_login_refused", error, LogLevel::kError});
  };
  const auto on_lost = [this](std::string_view reason, int) {
    // Read the remaining replication stream first. The pilot ignores offsets once Redis is down.
    catch_up();
    lost(reason);
  };
  return {.on_open = [this] { on_open(); },
          .on_lost = on_lost,
          .on_reply = [this](const ParsedReply& reply) { on_reply(reply); },
          .on_login_refused = on_refused,
          .on_wake = [this] { on_timer(); },
          .before_bytes = [this] { before_bytes(); }};
}

Tap::Hooks RedisControl::tap_hooks() {
  Tap::Hooks hooks;
  hooks.on_attached = [this](std::string_view replid) {
    tap_replid_ = replid;
    pilot_.on_tap(clock_now(), true, replid);
    carry_out();
  };
  hooks.on_detached = [this] {
    pilot_.on_tap(clock_now(), false);
    tap_lost_ = true;
    carry_out();
  };
  hooks.on_applied = [this](std::uint64_t offset, std::string_view bytes) {
    pilot_.on_applied(clock_now(), offset);
    hooks_.on_applied(tap_replid_, offset, bytes);
    carry_out(true);
  };
  hooks.may_ack = [this] {
    // The tap's ACKs satisfy min-replicas-to-write, and so keep a primary writable. Stop the ACKs
    // if Redis is a primary but does not answer on the command connection, because this node could
    // not demote that Redis (I2).
    const bool commanded = pilot_.facts().alive || !pilot_.facts().master;
    return commanded && hooks_.may_ack();
  };
  hooks.may_batch = hooks_.may_batch;
  hooks.random = [this] { return random_(); };
  hooks.on_trouble = [this](const RedisTrouble& reason) {
    pilot_.on_tap_trouble(clock_now(), reason);
    carry_out();
  };
  return hooks;
}

void RedisControl::start(const TlsContexts& tls) {
  tls_ = tls.target(settings_.address);
  tap_.set_tls(tls_);
  stand_in_.set_tls(tls.tunnel);
  if (tls.redis) pilot_.set_tls_replication(tls.tunnel != nullptr);
  if (tls.redis && !tls.tunnel) {
    log_warning(
        "tunnel_plain",
        {{"reason",
          "Redis replicates from a plain port on 127.0.0.1. For TLS there, redis.tls_cert_file "
          "must be valid for servers too, and come from a CA in redis.tls_ca_file"}});
  }
  running_ = true;
  on_timer();
}

void RedisControl::set_order(const RedisOrder& order) {
  const bool has_backlog = pilot_.numbers().backlog_first != 0;
  pilot_.set_order(clock_now(), order,
                   resume_.plan(order, pilot_.facts(), has_backlog, hooks_.forks()));
  carry_out();
}

void RedisControl::on_stand_in_port(std::uint16_t port) {
  pilot_.on_stand_in_port(clock_now(), port);
  carry_out();
}

void RedisControl::on_tunnel_port(const TunnelPort& port) {
  pilot_.on_tunnel_port(clock_now(), port);
  carry_out();
}

bool RedisControl::on_beat(Instant now) {
  pilot_.on_beat(now);
  const bool polls = pilot_.next_wakeup() <= now;
  if (polls || pilot_.facts().master) tap_.on_beat(now);
  carry_out();
  return polls;
}

void RedisControl::set_settings(const RedisSettings& settings) {
  const bool other_login =
      settings.username != settings_.username || settings.password != settings_.password;
  settings_ = settings;
  client_.set_login(settings.username, settings.password);
  if (!other_login || !running_) return;
  pilot_.set_login(settings.username, settings.password);
  tap_.set_target(client_.address(), settings.username, settings.password);
  // Reconnect only if the connection does not work. A working one is already logged in, and
  // dropping it would cost this node its leadership.
  const LocalRedis& facts = pilot_.facts();
  if (!facts.alive || !facts.trouble.empty()) lost("the settings have a new login");
}

void RedisControl::on_login_works() {
  const LocalRedis& facts = pilot_.facts();
  if (!client_.connected() || client_.login_error().empty()) return;
  if (!facts.alive || !facts.trouble.empty()) lost("Redis has azimuth's password again");
}

void RedisControl::rewrite_config(std::function<void(const std::string& error)> done) {
  on_rewritten_ = std::move(done);
  pilot_.rewrite_config(clock_now());
  carry_out();
}

// Sends ROLE on the pilot's connection. The pilot may still await replies, which will arrive before
// ROLE's reply. `before_offset_` counts those replies. The count must come from the pilot, because
// some of its commands get no reply.
void RedisControl::ask_offset(TakeOffset take) {
  if (!running_ || !client_.connected() || !pilot_.facts().alive) return take(std::nullopt);
  take_offset_ = std::move(take);
  before_offset_ = pilot_.unanswered();
  client_.send({{"ROLE"}});
}

void RedisControl::leave() {
  pilot_.leave(clock_now());
  carry_out();
}

void RedisControl::release() {
  pilot_.release();
  carry_out();
}

void RedisControl::close() {
  running_ = false;
  drop_connection();
  client_.stop();
  tap_.close();
  stand_in_.cancel();
}

// --- carrying out the pilot's decisions --------------------------------------------------------

void RedisControl::on_timer() {
  look_at_process();
  pilot_.on_tick(clock_now(), random_());
  carry_out();
}

// Checks Redis's process in /proc, because the socket cannot tell a busy Redis from a frozen one.
void RedisControl::look_at_process() {
  const Instant now = clock_now();
  if (now < look_at_) return;
  look_at_ = now + kLookEvery;
  if (stands_still_ || process_id_ == 0) return;
  const std::optional<ProcessSight> sight = read_process(process_id_);
  // If Redis is killed, its forked child lives on and keeps the connections open. The socket then
  // shows no error, so check whether the process has ended.
  if (is_dead_process(process_id_, sight)) return lost("its process has ended");
  // Check for a frozen process only on a primary, where the failure is urgent. A frozen replica
  // merely lags.
  const bool leads = pilot_.facts().done == OrderKind::kLead;
  if (!leads || !sight || !pulse_.on_look(*sight)) return;
  stands_still_ = true;
  pilot_.set_silence(std::min(silence_.value_or(kStandstillMost), kStandstillMost), true);
  hooks_.on_event({"redis_stands_still",
                   "process " + std::to_string(process_id_) +
                       " does not run at all: it was stopped, or waits for its disk",
                   LogLevel::kError});
}

void RedisControl::carry_out(bool only_offset) {
  if (!running_) return;
  // If a hook calls this function recursively, the running loop below makes one more pass.
  again_ = true;
  if (carrying_out_) return;
  carrying_out_ = true;
  while (std::exchange(again_, false) && running_) {
    const PilotOutbox outbox = pilot_.take_outbox();
    again_ = outbox.close || outbox.connect || !outbox.commands.empty() || !outbox.events.empty() ||
             outbox.facts_changed;
    if (outbox.close) drop_connection();
    if (outbox.close_stand_in) stand_in_.cancel();
    if (outbox.open_stand_in) on_stand_in_port(stand_in_.open(*outbox.open_stand_in));
    if (outbox.connect) client_.connect(settings_.address, tls_);
    if (!outbox.commands.empty() && hooks_.before_commands) hooks_.before_commands();
    client_.send(outbox.commands);
    if (outbox.close_tap) tap_.set_wanted(false);
    const LocalRedis& facts = pilot_.facts();
    // While the tap is disconnected, give it Redis's current replication position on every pass,
    // even if the pilot reports no change. Otherwise the tap would reuse the position of its
    // previous PSYNC. Redis's backlog may no longer hold that position, and Redis would then fork
    // for a full resync.
    if (!tap_.attached()) tap_.set_lineage(facts.replid, facts.offset);
    tap_.set_primary(facts.master);
    tap_.set_wanted(outbox.want_tap);
    const std::uint64_t tunnel = outbox.want_tunnel_epoch;
    if (tunnel != wanted_tunnel_) hooks_.on_want_tunnel(wanted_tunnel_ = tunnel);
    if (outbox.repointed && hooks_.on_repointed) hooks_.on_repointed(*outbox.repointed);
    for (const Event& event : outbox.events) hooks_.on_event(event);
    if (outbox.rewritten && on_rewritten_) std::exchange(on_rewritten_, {})(*outbox.rewritten);
    const bool news = std::exchange(tap_lost_, false) || outbox.facts_changed;
    if (news && hooks_.on_facts) hooks_.on_facts(only_offset);
    only_offset = false;
  }
  carrying_out_ = false;
  const Instant next = earlier_of(pilot_.next_wakeup(), stands_still_ ? kNever : look_at_);
  if (running_) client_.wake_in(ms_until(next, clock_now()));
}

// --- the connection ----------------------------------------------------------------------------

void RedisControl::on_open() {
  tap_.set_target(client_.address(), settings_.username, settings_.password);
  pilot_.on_connected(clock_now());
  carry_out();
}

void RedisControl::lost(std::string_view reason) {
  drop_connection();
  pilot_.on_disconnected(clock_now(), reason, random_());
  if (last_process_id_ != 0 && is_dead_process(last_process_id_, read_process(last_process_id_)))
    pilot_.on_process_ended();
  carry_out();
}

void RedisControl::drop_connection() {
  client_.close();
  if (take_offset_) std::exchange(take_offset_, {})(std::nullopt);
  process_id_ = 0;  // Redis may restart with a new process id before we reconnect
  look_at_ = kNever;
}

void RedisControl::before_bytes() {
  if (hooks_.on_woken) hooks_.on_woken();
  if (!client_.connected()) return;  // on_woken has closed the connection
  pulse_.reset();
  if (std::exchange(stands_still_, false)) pilot_.set_silence(silence_);
  look_at_ = process_id_ != 0 ? clock_now() + kLookAfter : kNever;
}

void RedisControl::on_reply(const ParsedReply& reply) {
  if (take_offset_ && before_offset_-- == 0) {
    const std::vector<ParsedReply>& role = reply.elements;
    std::optional<std::uint64_t> offset;
    if (role.size() >= 2 && role[0].text == "master" && role[1].integer >= 0)
      offset = static_cast<std::uint64_t>(role[1].integer);
    return std::exchange(take_offset_, {})(offset);
  }
  if (const auto claim =
          reply.text.starts_with("# Server") ? read_process_claim(reply.text) : std::nullopt) {
    const std::optional<ProcessSight> sight = read_process(claim->id);
    last_process_id_ = process_id_ = sight && is_same_process(*claim, *sight) ? claim->id : 0;
  }
  pilot_.on_reply(clock_now(), flat_reply(reply));
  carry_out();
}

}  // namespace azimuth
