#include <algorithm>
#include <string>
#include <utility>

#include "conf/names.h"
#include "health/base/numbers.h"
#include "health/redis/redis_pilot_machine.h"

namespace azimuth {

namespace {

constexpr Duration kEagerFor = milliseconds(1000);
constexpr Duration kLeaveTimeout = milliseconds(1000);
constexpr std::string_view kLoopback = "127.0.0.1";

}  // namespace

// --- what is wanted ----------------------------------------------------------------------------

OrderKind RedisPilot::Machine::effective() const {
  if (leaving) return OrderKind::kFence;
  switch (order.kind) {
    case OrderKind::kFence:
    case OrderKind::kStand:
      return order.kind;
    case OrderKind::kFollow:
      return order.leader.empty() && order.replid.empty() ? OrderKind::kFence : OrderKind::kFollow;
    case OrderKind::kLead:
      return known.run_id == lead_run_id ? OrderKind::kLead : OrderKind::kFence;
  }
  return OrderKind::kFence;
}

bool RedisPilot::Machine::spares() const {
  return order.spare && found_fence.value_or(0) < kFencedCount;
}

std::int64_t RedisPilot::Machine::wanted_fence() const {
  const bool leading = effective() == OrderKind::kLead;
  if (leading && known.role != RedisRole::kMaster) return kFencedCount;
  if (leading && (counts_tap() || lead_done)) return kLeadingCount;
  // A fence that is up stays so until Redis leads, unless it was put up for an empty Redis.
  const bool open =
      spares() && (min_replicas.value_or(0) < kFencedCount || (fenced_as_empty && !facts.empty));
  return open ? found_fence.value_or(0) : kFencedCount;
}

// A tap that asks before Redis copies at once waits for repl-diskless-sync-delay, or for a whole
// RDB file.
bool RedisPilot::Machine::may_attach_tap() const {
  return std::ranges::none_of(settings.due(), [&](const PilotSettings::Change& change) {
    return change.name.starts_with("repl-diskless") && !refusals.contains(change.name);
  });
}

bool RedisPilot::Machine::wants_tap() const {
  if (!is_supported()) return false;
  if (released) return tap_attached;
  // Without the tap Redis refuses writes until it has its own min-replicas-to-write back.
  if (leaving) return spares() && tap_attached && !left;
  if (spares() && effective() == OrderKind::kFence)
    return tap_attached && min_replicas != wanted_fence();
  if (spares() && !tap_attached && !may_attach_tap()) return false;
  // An unsteady connection says nothing about the tap's own.
  if (phase != Phase::kOpen || !facts.alive || facts.loading) return tap_attached;
  // A replica without its link refuses new ones and keeps those it has. A primary that does not
  // lead must not move its offset, which a replica's presence does (PING).
  if (!facts.master) return facts.link_up || tap_attached;
  return effective() == OrderKind::kLead || effective() == OrderKind::kStand;
}

std::uint64_t RedisPilot::Machine::wanted_tunnel() const {
  return effective() == OrderKind::kFollow ? order.epoch : 0;
}

// --- what is -----------------------------------------------------------------------------------

bool RedisPilot::Machine::fenced() const {
  return min_replicas.value_or(0) >= kFencedCount && max_lag.value_or(0) > 0;
}

bool RedisPilot::Machine::lifted() const {
  return min_replicas == kLeadingCount && max_lag.value_or(0) > 0;
}

// Without a backlog the offset stands still, and the first replica changes the replid. ROLE lists
// a replica once Redis counts it; the tap is the one without a port.
bool RedisPilot::Machine::counts_tap() const {
  const bool online = std::ranges::count(known.replicas, 0, &RedisReplica::port) != 0;
  return tap_attached && known.backlog_active && (online || !spares());
}

bool RedisPilot::Machine::dials_tunnel() const {
  return tunnel.epoch == order.epoch && tunnel.port != 0 && known.role == RedisRole::kReplica &&
         known.master_host == kLoopback && known.master_port == tunnel.port;
}

// Once it leads, a tap that comes and goes does not end that: Redis refuses writes meanwhile.
bool RedisPilot::Machine::leads() const {
  if (effective() != OrderKind::kLead || known.role != RedisRole::kMaster || !lifted()) {
    return false;
  }
  return lead_done ||
         (tap_attached && known.backlog_active && extras.number("min_slaves_good_slaves") > 0);
}

void RedisPilot::Machine::judge_done(LocalRedis& now_known) const {
  now_known.done = OrderKind::kFence;
  now_known.done_epoch = 0;
  now_known.spared = spares();
  bool done = now_known.alive && answered == orders;
  switch (order.kind) {
    case OrderKind::kFence:
      // Its link gone, a replica has applied all that it will.
      done = done && (spares() || (now_known.fenced && !now_known.link_up));
      break;
    case OrderKind::kStand:
      done = done && now_known.fenced && now_known.master && !now_known.loading;
      break;
    case OrderKind::kFollow:
      done = done && now_known.fenced && now_known.link_up && !now_known.loading &&
             dials_tunnel() && !order.replid.empty() && now_known.replid == order.replid;
      break;
    case OrderKind::kLead:
      done = done && !now_known.loading && leads();
      break;
  }
  if (!done) return;
  now_known.done = order.kind;
  now_known.done_epoch = order.epoch;
}

// --- what to do --------------------------------------------------------------------------------

void RedisPilot::set_order(Instant now, const RedisOrder& order) {
  Machine& m = *machine_;
  if (order == m.order) return;
  if (order.kind != m.order.kind || order.epoch != m.order.epoch) m.lead_done = false;
  if (order.kind == OrderKind::kLead && order.epoch != m.lead_epoch) {
    m.lead_epoch = order.epoch;
    m.lead_run_id = m.facts.run_id;
  }
  // A Redis that leads goes on doing so when it is no longer spared.
  const bool leads_on =
      order.kind == OrderKind::kLead && m.order.kind == order.kind && m.order.epoch == order.epoch;
  m.fenced_as_empty |= m.spares() && m.facts.empty && !order.spare;
  m.fenced_as_empty &= order.kind == OrderKind::kFence;
  m.order = order;
  if (!leads_on) ++m.orders;
  m.on_news(now);
}

void RedisPilot::Machine::on_news(Instant now) {
  eager_until = now + kEagerFor;
  LocalRedis next = facts;
  judge_done(next);
  publish(next);
  if (phase != Phase::kOpen || leaving) return;
  // The fence does not wait for its turn.
  const bool urgent = wanted_fence() == kFencedCount && fence_sent == kLeadingCount;
  if (urgent) set_fence(now, kFencedCount);
  if (urgent || asked.empty()) ask_round(now, false);
}

void RedisPilot::Machine::decide(Instant now) {
  if (phase != Phase::kOpen || leaving || !asked.empty() || !is_supported()) return;
  bool acted = hold_fence(now);
  acted = hold_settings(now) || acted;
  acted = follow(now) || acted;
  acted = copy_anew(now) || acted;
  acted = promote(now) || acted;
  if (acted) ask_round(now, false);
}

void RedisPilot::Machine::set_fence(Instant now, std::int64_t count) {
  const std::string from = min_replicas ? std::to_string(*min_replicas) : "?";
  const std::string to = std::to_string(count);
  fence_sent = count;
  fence_moved |= count != found_fence;
  const std::string text = from == to ? "" : std::string(kFenceName) + " " + from + " " + to;
  send(now, {"CONFIG", "SET", kFenceName, to}, {Question::kFence, kFenceName, text, 0});
}

bool RedisPilot::Machine::hold_fence(Instant now) {
  if (spares() && !min_replicas) return false;
  const std::int64_t wanted = wanted_fence();
  const std::int64_t is = min_replicas.value_or(0);
  const bool held = wanted == kFencedCount ? is >= kFencedCount : is == wanted;
  // A refusal keeps this Redis from being elected until an attempt succeeds, so it is retried even
  // if the fence is right already.
  const auto refusal = refusals.find(kFenceName);
  const bool in_trouble = refusal != refusals.end() && !refusal->second.text.empty();
  // Setting the value that it has shows whether a Redis that is spared would obey.
  const bool untried = spares() && !fence_sent;
  if ((held && !in_trouble && !untried) || pending_refusal(now, kFenceName)) return false;
  set_fence(now, wanted);
  return true;
}

bool RedisPilot::Machine::hold_settings(Instant now) {
  if (spares() && effective() == OrderKind::kFence) return false;
  // The operator's own min-replicas-to-write may rest on replicas that answer more slowly.
  const bool keeps_lag = spares() && !counts_tap() && known.role == RedisRole::kMaster;
  bool acted = false;
  for (PilotSettings::Change& change : settings.due()) {
    if (pending_refusal(now, change.name) || (keeps_lag && change.name == kLagName)) continue;
    if (change.name == kBacklogName) {
      const auto rate = static_cast<std::uint64_t>(writes.bytes_per_s());
      change.text += " for an outage of " + std::to_string(backlog.rules().outage.ms) + " ms at " +
                     std::to_string(rate) + " bytes/s";
    }
    send(now, {"CONFIG", "SET", change.name, std::move(change.value)},
         {Question::kChange, change.name, std::move(change.text), 0});
    acted = true;
  }
  return acted;
}

// The settings come first, in the same batch: the primary is told who its replica is.
bool RedisPilot::Machine::follow(Instant now) {
  if (effective() != OrderKind::kFollow || !fenced()) return false;
  if (tunnel.epoch != order.epoch || tunnel.port == 0 || dials_tunnel()) return false;
  if (known.loading || awaits_aof() || pending_refusal(now, "REPLICAOF")) return false;
  // Restarted as a primary, it has an id of its own, and so would get a full copy.
  const bool would_copy = facts.diverged && facts.master && !facts.empty;
  if (would_copy && !why_no_copy(primary_needs, facts.needs).empty()) return false;
  const std::string port = std::to_string(tunnel.port);
  const std::string whose =
      order.epoch == kSourceEpoch ? "the source" : "epoch " + std::to_string(order.epoch);
  send(now, {"REPLICAOF", std::string(kLoopback), port},
       {Question::kCommand, "REPLICAOF", "REPLICAOF 127.0.0.1 " + port + " for " + whose, 0});
  return true;
}

// A promotion gives Redis a replication id that no source knows, so its next sync is a full one. It
// keeps its data until that copy has arrived, and its position under the second id.
bool RedisPilot::Machine::copy_anew(Instant now) {
  if (!facts.diverged || facts.done != OrderKind::kFollow || now < copy_at) return false;
  if (primary_replid != facts.replid || !why_no_copy(primary_needs, facts.needs).empty())
    return false;
  copy_at = now + copy_pauses.next(facts.offset);
  send(now, {"REPLICAOF", "NO", "ONE"}, {Question::kCommand, "REPLICAOF", {}, 0});
  send(now, {"REPLICAOF", std::string(kLoopback), std::to_string(tunnel.port)},
       {Question::kCommand, "REPLICAOF", "a full copy, because it has failed to apply a write", 0});
  return true;
}

bool RedisPilot::Machine::promote(Instant now) {
  if (effective() != OrderKind::kLead || known.role != RedisRole::kReplica) return false;
  if (!fenced() || facts.loading || pending_refusal(now, "REPLICAOF")) return false;
  send(now, {"REPLICAOF", "NO", "ONE"},
       {Question::kCommand, "REPLICAOF",
        "REPLICAOF NO ONE for epoch " + std::to_string(order.epoch), 0});
  return true;
}

// The three commands leave in one piece, so Redis runs no client's write between them.
void RedisPilot::rewrite_config(Instant now) {
  Machine& m = *machine_;
  if (m.phase != Machine::Phase::kOpen || m.leaving) {
    m.out.rewritten = "ERR azimuth is not connected";
    return;
  }
  if (m.known.run_id.empty() || m.awaits_aof()) {  // the file would get `appendonly no`
    m.out.rewritten = "LOADING Redis is starting";
    return;
  }
  const auto set_fence = [&](std::int64_t count) {
    m.send(now, {"CONFIG", "SET", Machine::kFenceName, std::to_string(count)},
           {Machine::Question::kFence, Machine::kFenceName, {}, 0});
  };
  const bool lifted = m.fence_sent == Machine::kLeadingCount;
  if (lifted) set_fence(Machine::kFencedCount);
  m.send(now, {"CONFIG", "REWRITE"}, {Machine::Question::kRewrite, {}, {}, 0});
  if (lifted) set_fence(Machine::kLeadingCount);
}

std::size_t RedisPilot::unanswered() const { return machine_->asked.size(); }

void RedisPilot::set_found(std::map<std::string, std::string> saved) {
  machine_->first_values = std::move(saved);
}

// An azimuth that was killed has left its own values in Redis, which are not the operator's.
void RedisPilot::Machine::recall_found() {
  if (!min_replicas || std::exchange(recalled, true)) return;
  if (!settings.holds("replica-announce-ip") || !settings.holds("replica-announce-port")) return;
  settings.recall(first_values);
  if (fence_moved || min_replicas != kLeadingCount) return;
  found_fence = static_cast<std::int64_t>(leading_number(first_values[kFenceName]));
  fence_moved = true;
}

const std::map<std::string, std::string>& RedisPilot::found() const {
  return machine_->first_values;
}

void RedisPilot::release() {
  Machine& m = *machine_;
  if (std::exchange(m.leaving, true)) return;
  m.released = true;
  m.left = m.phase != Machine::Phase::kOpen || m.asked.empty();
  if (m.phase == Machine::Phase::kConnecting) m.phase = Machine::Phase::kWaitToConnect;
}

void RedisPilot::leave(Instant now) {
  Machine& m = *machine_;
  if (m.leaving) return;
  m.leaving = true;
  m.leave_until = now + kLeaveTimeout;
  m.out.connect = false;
  if (m.phase != Machine::Phase::kOpen) {
    m.out.close = m.phase == Machine::Phase::kConnecting;
    m.phase = Machine::Phase::kWaitToConnect;
    m.left = true;
    return;
  }
  // The fence stays: without its azimuth this Redis must not become a second primary.
  const bool fenced = m.fenced() && m.fence_sent != Machine::kLeadingCount;
  const bool spared = m.spares();
  if (spared && m.fence_moved && m.found_fence) m.set_fence(now, *m.found_fence);
  if (!spared && !fenced && m.is_supported()) m.set_fence(now, Machine::kFencedCount);
  for (PilotSettings::Change& change : m.settings.former()) {
    // min-replicas-max-lag 0 would switch the fence off.
    if (!spared && change.name == Machine::kLagName && change.value == "0") continue;
    m.send(now, {"CONFIG", "SET", change.name, std::move(change.value)},
           {Machine::Question::kCommand, change.name, {}, 0});
  }
  m.emit("redis_left",
         spared ? "its settings are as azimuth found them, except repl-backlog-size"
                : "its settings are put back, except repl-backlog-size; min-replicas-to-write "
                  "stays 999999, so that it takes no writes behind azimuth's back");
  m.left = m.asked.empty();
}

std::string_view to_string(OrderKind kind) {
  constexpr std::array<std::string_view, 4> kNames = {"fence", "follow", "lead", "stand"};
  return name_of(kNames, kind);
}

}  // namespace azimuth
