// The part of RedisPilot (the pilot) that brings this node's Redis into the ordered state.
#include <algorithm>
#include <string>
#include <utility>

#include "conf/names.h"
#include "health/base/numbers.h"
#include "health/redis/redis_pilot.h"

namespace azimuth {

namespace {

constexpr Duration kEagerFor = milliseconds(1000);
constexpr Duration kLeaveTimeout = milliseconds(1000);
constexpr std::string_view kLoopback = "127.0.0.1";

}  // namespace

// --- the wanted state --------------------------------------------------------------------------

OrderKind RedisPilot::effective() const {
  if (leaving_) return OrderKind::kFence;
  if (order_.kind == OrderKind::kFollow && order_.leader.empty() && order_.replid.empty())
    return OrderKind::kFence;
  if (order_.kind == OrderKind::kLead && known_.run_id != lead_run_id_) return OrderKind::kFence;
  return stand_in_ ? OrderKind::kFollow : order_.kind;
}

std::uint16_t RedisPilot::source_port() const {
  if (stand_in_) return stand_in_->port;
  return tunnel_.epoch == order_.epoch ? tunnel_.port : std::uint16_t{0};
}

bool RedisPilot::spares() const {
  return order_.spare && !stand_in_ && found_fence_.value_or(0) < kFencedCount;
}

std::int64_t RedisPilot::wanted_fence() const {
  const bool leading = effective() == OrderKind::kLead;
  if (leading && known_.role != RedisRole::kMaster) return kFencedCount;
  if (leading && (counts_tap() || connection_.lead_done)) return kLeadingCount;
  // Once writes are blocked (fenced), they stay blocked until Redis leads. The exception is a Redis
  // that was fenced because it seemed empty, but turns out to have data. That Redis gets its
  // original min-replicas-to-write back.
  const bool open = spares() && (known_.min_replicas.value_or(0) < kFencedCount ||
                                 (fenced_as_empty_ && !facts_.empty));
  return open ? found_fence_.value_or(0) : kFencedCount;
}

// The tap (azimuth's replica connection) waits until the repl-diskless settings are applied.
// Otherwise its PSYNC would wait for repl-diskless-sync-delay, or for a whole RDB file.
bool RedisPilot::may_attach_tap() const {
  return std::ranges::none_of(settings_.due(), [&](const PilotSettings::Change& change) {
    return change.name.starts_with("repl-diskless") && !refusals_.contains(change.name);
  });
}

bool RedisPilot::wants_tap() const {
  // A Redis that shuts down would wait in vain for the tap, which never acknowledges an offset.
  if (!is_supported() || known_.info.has("shutdown_in_milliseconds")) return false;
  const bool attached = process_.tap.has_value();
  if (released_) return attached;
  // When azimuth stops and Redis is to stay writable, keep the tap (azimuth's replica connection)
  // until the original min-replicas-to-write is restored. Until then, Redis needs that replica in
  // order to accept writes.
  if (leaving_) return spares() && attached && !left_;
  if (spares() && effective() == OrderKind::kFence)
    return attached && known_.min_replicas != wanted_fence();
  if (spares() && !attached && !may_attach_tap()) return false;
  // While Redis's state is unknown, neither open nor close the tap. The tap may still work when the
  // pilot's command connection does not.
  if (phase_ != Phase::kOpen || !facts_.alive || facts_.loading) return attached;
  // A replica that has lost its primary keeps an attached tap, but refuses a new PSYNC. A Redis in
  // the master role gets a tap only while this node leads. Otherwise its PINGs to the tap would
  // advance an offset that must stay fixed.
  if (!facts_.master) return facts_.link_up || attached;
  return effective() == OrderKind::kLead || effective() == OrderKind::kStand;
}

// --- the current state

bool RedisPilot::fenced() const {
  return known_.min_replicas.value_or(0) >= kFencedCount && known_.max_lag.value_or(0) > 0;
}

// Whether Redis counts the tap (azimuth's replica connection) as a replica. That requires Redis to
// have created its backlog. Without a backlog, Redis's offset does not advance, and its replication
// id will still change. If Redis must stay writable (spares()), ROLE must also list the tap, which
// has port 0. Only a listed replica counts for min-replicas-to-write.
bool RedisPilot::counts_tap() const {
  const bool online = std::ranges::count(known_.replicas, 0, &RedisReplica::port) != 0;
  return process_.tap && known_.backlog_active && (online || !spares());
}

bool RedisPilot::dials_source() const {
  return source_port() != 0 && known_.role == RedisRole::kReplica &&
         known_.master_host == kLoopback && known_.master_port == source_port();
}

// Whether Redis has carried out the order kLead, and so is a writable primary. Losing the tap later
// does not change the result, since Redis just refuses writes until the tap is back.
bool RedisPilot::leads() const {
  const bool lifted = known_.min_replicas == kLeadingCount && known_.max_lag.value_or(0) > 0;
  if (effective() != OrderKind::kLead || known_.role != RedisRole::kMaster || !lifted) return false;
  return connection_.lead_done || (process_.tap && known_.backlog_active &&
                                   known_.info.number("min_slaves_good_slaves") > 0);
}

void RedisPilot::judge_done(LocalRedis& now_known) const {
  now_known.done = OrderKind::kFence;
  now_known.done_epoch = 0;
  now_known.spared = spares();
  bool done = now_known.alive && answered_ == orders_ && !stand_in_;
  switch (order_.kind) {
    case OrderKind::kFence:
      // A replica's offset is final only once its link is down.
      done = done && (spares() || (now_known.fenced && !now_known.link_up));
      break;
    case OrderKind::kStand:
      done = done && now_known.fenced && now_known.master && !now_known.loading;
      break;
    case OrderKind::kFollow:
      done = done && now_known.fenced && now_known.link_up && !now_known.loading &&
             dials_source() && !order_.replid.empty() && now_known.replid == order_.replid;
      break;
    case OrderKind::kLead:
      done = done && !now_known.loading && leads();
      break;
  }
  if (!done) return;
  now_known.done = order_.kind;
  now_known.done_epoch = order_.epoch;
}

// --- commands that change Redis ----------------------------------------------------------------

void RedisPilot::set_order(Instant now, const RedisOrder& order,
                           const std::optional<ResumePlan>& resume) {
  if (order == order_) return;
  on_stand_in_port(now, 0);
  if (order.kind != order_.kind || order.epoch != order_.epoch) connection_.lead_done = false;
  if (order.kind == OrderKind::kLead && order.epoch != lead_epoch_) {
    lead_epoch_ = order.epoch;
    lead_run_id_ = facts_.run_id;
  }
  // If a kLead order changes only in its field `spare`, do not count it as a new order. It thus
  // stays reported as carried out.
  const bool leads_on =
      order.kind == OrderKind::kLead && order_.kind == order.kind && order_.epoch == order.epoch;
  fenced_as_empty_ |= spares() && facts_.empty && !order.spare;
  fenced_as_empty_ &= order.kind == OrderKind::kFence;
  order_ = order;
  if (!leads_on) ++orders_;
  if (resume) stand_in_ = StandIn{};
  out_.open_stand_in = resume;
  on_news(now);
}

void RedisPilot::on_stand_in_port(Instant now, std::uint16_t port) {
  if (!stand_in_) return;
  stand_in_->port = port;
  on_news(now);
  ++orders_;  // Redis connects and disconnects in its own time, so the next poll may be too early
  if (port != 0) return;
  stand_in_.reset();
  out_.close_stand_in = true;
  on_news(now);
}

void RedisPilot::on_news(Instant now) {
  eager_until_ = now + kEagerFor;
  LocalRedis next = facts_;
  judge_done(next);
  set_fact(facts_, next);
  if (phase_ != Phase::kOpen || leaving_) return;
  // Block writes at once, even if replies are outstanding.
  const bool urgent = wanted_fence() == kFencedCount && connection_.fence_sent == kLeadingCount;
  if (urgent) set_fence(now, kFencedCount);
  if (urgent || connection_.asked.empty()) ask_round(now, false);
}

void RedisPilot::decide(Instant now) {
  if (phase_ != Phase::kOpen || leaving_ || !connection_.asked.empty() || !is_supported()) return;
  bool acted = hold_fence(now);
  acted = hold_settings(now) || acted;
  acted = follow(now) || acted;
  acted = copy_anew(now) || acted;
  acted = promote(now) || acted;
  if (acted) ask_round(now, false);
}

void RedisPilot::set_fence(Instant now, std::int64_t count) {
  const std::string from = known_.min_replicas ? std::to_string(*known_.min_replicas) : "?";
  const std::string to = std::to_string(count);
  connection_.fence_sent = count;
  process_.fence_moved |= count != found_fence_;
  const std::string text = from == to ? "" : std::string(kFenceName) + " " + from + " " + to;
  send_setting(now, Question::kChange, kFenceName, to, text);
}

bool RedisPilot::hold_fence(Instant now) {
  if (spares() && !known_.min_replicas) return false;
  const std::int64_t wanted = wanted_fence();
  const std::int64_t is = known_.min_replicas.value_or(0);
  const bool held = wanted == kFencedCount ? is >= kFencedCount : is == wanted;
  // If Redis has refused to set min-replicas-to-write, it cannot be elected until that command has
  // succeeded once. So retry the command even if the value is already right.
  const auto refusal = refusals_.find(kFenceName);
  const bool in_trouble = refusal != refusals_.end() && !refusal->second.trouble.empty();
  // If Redis must stay writable, set min-replicas-to-write once to the value that it already has.
  // That changes nothing, but shows whether CONFIG SET is allowed.
  const bool untried = spares() && !connection_.fence_sent;
  if ((held && !in_trouble && !untried) || pending_refusal(now, kFenceName)) return false;
  set_fence(now, wanted);
  return true;
}

bool RedisPilot::hold_settings(Instant now) {
  if (spares() && effective() == OrderKind::kFence) return false;
  // If Redis must stay writable, do not lower min-replicas-max-lag until Redis counts the tap
  // (azimuth's replica connection). The operator's own min-replicas-to-write may depend on replicas
  // that lag more, and Redis would then refuse writes.
  const bool keeps_lag = spares() && !counts_tap() && known_.role == RedisRole::kMaster;
  bool acted = false;
  for (PilotSettings::Change& change : settings_.due()) {
    if (pending_refusal(now, change.name) || (keeps_lag && change.name == kLagName)) continue;
    if (change.name == kBacklogName) {
      const auto rate = static_cast<std::uint64_t>(writes_.bytes_per_s());
      change.text += " for an outage of " + std::to_string(backlog_.rules().outage.ms) + " ms at " +
                     std::to_string(rate) + " bytes/s";
    }
    send_setting(now, Question::kChange, change.name, std::move(change.value),
                 std::move(change.text));
    acted = true;
  }
  if (!due_replica_limit() || pending_refusal(now, kBufferLimitName)) return acted;
  ask_replica_limit(now, Question::kLimit);
  return true;
}

// Points Redis at source_port(), and returns true if it has sent REPLICAOF. decide() sends
// changed settings first, so replica-announce-ip and -port are right when the replica connects.
bool RedisPilot::follow(Instant now) {
  if (effective() != OrderKind::kFollow || !fenced()) return false;
  if (source_port() == 0 || dials_source()) return false;
  if (known_.loading || awaits_aof() || pending_refusal(now, "REPLICAOF")) return false;
  // A Redis that has failed to apply a write (`diverged`) may have restarted as a primary. It then
  // has a new replication id, so REPLICAOF would cause a full copy. Do not send REPLICAOF if Redis
  // may be unable to load that copy, as Redis would lose its data.
  const bool would_copy = facts_.diverged && facts_.master && !facts_.empty;
  if (would_copy && !why_no_copy(primary_needs_, facts_.needs).empty()) return false;
  const std::string port = std::to_string(source_port());
  const std::string whose =
      order_.epoch == kSourceEpoch ? "the source" : "epoch " + std::to_string(order_.epoch);
  send(now, {"REPLICAOF", std::string(kLoopback), port},
       {Question::kCommand, "REPLICAOF", "REPLICAOF 127.0.0.1 " + port + " for " + whose});
  return true;
}

// Forces a full copy for a replica that has failed to apply a write. A brief promotion gives Redis
// a replication id that no other server knows, which rules out a partial resync. Redis keeps its
// data until the copy arrives, and keeps its position under replid2.
bool RedisPilot::copy_anew(Instant now) {
  if (!facts_.diverged || facts_.done != OrderKind::kFollow || now < copy_at_) return false;
  if (primary_replid_ != facts_.replid || !why_no_copy(primary_needs_, facts_.needs).empty())
    return false;
  copy_at_ = now + copy_pauses_.next(facts_.offset);
  send(now, {"REPLICAOF", "NO", "ONE"}, {Question::kCommand, "REPLICAOF"});
  send(now, {"REPLICAOF", std::string(kLoopback), std::to_string(tunnel_.port)},
       {Question::kCommand, "REPLICAOF", "a full copy, because it has failed to apply a write"});
  return true;
}

bool RedisPilot::promote(Instant now) {
  if (effective() != OrderKind::kLead || known_.role != RedisRole::kReplica) return false;
  if (!fenced() || facts_.loading || pending_refusal(now, "REPLICAOF")) return false;
  send(now, {"REPLICAOF", "NO", "ONE"},
       {Question::kCommand, "REPLICAOF",
        "REPLICAOF NO ONE for epoch " + std::to_string(order_.epoch)});
  return true;
}

// The configuration file must get the min-replicas-to-write that blocks writes. So if Redis is
// taking writes, set the fence, run CONFIG REWRITE, and lift the fence. The three commands are sent
// in one write, so no client's command runs in between and is refused.
void RedisPilot::rewrite_config(Instant now) {
  // The caller tries again after LOADING, and takes any other error for Redis's refusal.
  if (phase_ != Phase::kOpen || leaving_) {
    out_.rewritten = "LOADING azimuth is not connected";
    return;
  }
  // Redis may have been started with its AOF temporarily off (parked.h). A rewrite now could make
  // `appendonly no` permanent.
  if (known_.run_id.empty() || awaits_aof()) {
    out_.rewritten = "LOADING Redis is starting";
    return;
  }
  knows_memory() ? ask_replica_limit(now, Question::kRewrite) : send_rewrite(now, {});
}

// Redis runs these commands as one batch, so no client or replica meets the values for the file.
void RedisPilot::send_rewrite(Instant now, const RedisReply& limit_reply) {
  if (leaving_) {
    out_.rewritten = "LOADING azimuth is stopping";
    return;
  }
  // If the pilot has sent a new limit meanwhile, the reply is outdated.
  const bool is_outdated = std::ranges::any_of(connection_.asked, [](const Asked& each) {
    return each.question == Question::kChange && each.name == kBufferLimitName;
  });
  if (is_outdated) return ask_replica_limit(now, Question::kRewrite);
  read_replica_limit(limit_reply);
  const ReplicaLimit limit = known_.replica_limit.value_or(ReplicaLimit{});
  const bool is_own = limit.is_by_azimuth();
  if (is_own) send_setting(now, Question::kChange, kBufferLimitName, ReplicaLimit{}.text());
  const bool is_lifted = connection_.fence_sent == kLeadingCount;
  if (is_lifted) send_setting(now, Question::kChange, kFenceName, std::to_string(kFencedCount));
  send(now, {"CONFIG", "REWRITE"}, {Question::kRewrite});
  if (is_lifted) send_setting(now, Question::kChange, kFenceName, std::to_string(kLeadingCount));
  if (is_own) send_setting(now, Question::kChange, kBufferLimitName, limit.text());
}

// Recovers the operator's settings from `first_values_` if a killed azimuth has left its own values
// in Redis.
void RedisPilot::recall_found() {
  if (!known_.min_replicas || std::exchange(recalled_, true)) return;
  if (!settings_.holds("replica-announce-ip") || !settings_.holds("replica-announce-port")) return;
  settings_.recall(first_values_);
  if (process_.fence_moved || known_.min_replicas != kLeadingCount) return;
  found_fence_ = static_cast<std::int64_t>(leading_number(first_values_[kFenceName]));
  process_.fence_moved = true;
}

void RedisPilot::release() {
  if (std::exchange(leaving_, true)) return;
  released_ = true;
  left_ = phase_ != Phase::kOpen || connection_.asked.empty();
  if (phase_ == Phase::kConnecting) phase_ = Phase::kWaitToConnect;
}

void RedisPilot::leave(Instant now) {
  if (leaving_) return;
  leaving_ = true;
  leave_until_ = now + kLeaveTimeout;
  out_.connect = false;
  if (phase_ != Phase::kOpen) {
    out_.close = phase_ == Phase::kConnecting;
    phase_ = Phase::kWaitToConnect;
    left_ = true;
    return;
  }
  // Writes normally stay blocked (fenced) after azimuth stops, so that this Redis cannot become a
  // second primary.
  const bool is_fenced = fenced() && connection_.fence_sent != kLeadingCount;
  // A Redis that is to stay writable (spares()) gets its original min-replicas-to-write back. The
  // exception is one that azimuth has since fenced and made a replica, for example during a
  // takeover. That Redis no longer has its original role, so it stays fenced.
  const bool spared =
      spares() && !(process_.fence_moved && is_fenced && known_.role != RedisRole::kMaster);
  if (spared && process_.fence_moved && found_fence_) set_fence(now, *found_fence_);
  if (!spared && !is_fenced && is_supported()) set_fence(now, kFencedCount);
  // Other members, even non-voting ones, need the backlog to catch up after this node's restart.
  const bool restores_backlog = spared && is_only_member_;
  for (PilotSettings::Change& change : settings_.former()) {
    if (change.name == kBacklogName) {
      // The operator may have set a size since, and a backlog that has yielded memory stays small.
      const std::uint64_t bytes =
          std::max(leading_number(change.value), backlog_.operators_bytes());
      if (!restores_backlog || bytes >= backlog_.wanted()) continue;
      change.value = std::to_string(bytes);
    }
    // Do not restore min-replicas-max-lag to 0 on a Redis that must refuse writes, because 0
    // disables min-replicas-to-write.
    if (!spared && change.name == kLagName && change.value == "0") continue;
    send_setting(now, Question::kCommand, change.name, std::move(change.value));
  }
  if (knows_memory() && is_supported()) ask_replica_limit(now, Question::kLimit);
  // The last INFO will show whether somebody has changed the files (health/merge/changed_files.h).
  if (facts_.persists) send(now, {"INFO"}, {Question::kInfo, {}, {}, orders_});
  // The last checkpoint will show whether this replica's AOF has all that it has acknowledged.
  // The same goes for a primary that has written nothing since its promotion: its AOF has no
  // checkpoint of the new epoch, and its snapshot may have an id that no fork table lists.
  const bool is_unwritten = std::cmp_equal(facts_.second_offset, facts_.offset + 1);
  const bool needs_checkpoint =
      facts_.master ? is_unwritten && facts_.persists : facts_.forgets_offset;
  if (needs_checkpoint && !connection_.checkpoints.waits()) {
    for (auto& words : connection_.checkpoints.ask(known_.info, 1))
      send(now, std::move(words), {Question::kLastCheckpoint});
  }
  emit("redis_left",
       restores_backlog ? "its settings are as azimuth found them"
       : spared ? "its settings are as azimuth found them, except repl-backlog-size"
                : "its settings are put back, except repl-backlog-size; min-replicas-to-write "
                  "stays 999999, so that it takes no writes behind azimuth's back");
  left_ = connection_.asked.empty();
}

std::string_view to_string(OrderKind kind) {
  constexpr std::array<std::string_view, 4> kNames = {"fence", "follow", "lead", "stand"};
  return name_of(kNames, kind);
}

}  // namespace azimuth
