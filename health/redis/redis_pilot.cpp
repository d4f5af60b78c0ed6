// The connection and the polling of RedisPilot (the pilot), which controls this node's Redis. The
// pilot's owner is the caller that does the I/O for it.
#include "health/redis/redis_pilot.h"

#include <algorithm>
#include <utility>

#include "conf/letters.h"
#include "conf/limits.h"
#include "health/base/beat.h"
#include "health/base/numbers.h"
#include "health/redis/parked.h"
#include "health/redis/process_pulse.h"
#include "health/redis/replica_buffer.h"

namespace azimuth {

namespace {

constexpr Duration kConnectTimeout = milliseconds(2000);
// No failover follows from the silence of a Redis that does not lead, so it is not borne for long.
constexpr Duration kOtherSilenceMax = seconds(5);
// A Redis that is not busy answers a new connection within this time.
constexpr Duration kFirstAnswerWithin = milliseconds(100);
constexpr Duration kGiveUpAfter = milliseconds(15000);
// How often the pilot reads Redis's settings, in order to undo a client's CONFIG SET. The shorter
// interval applies while Redis has not reached the ordered state, since a changed setting may be
// the cause.
constexpr Duration kSettingsInterval = seconds(10);
constexpr Duration kSettingsAgain = seconds(1);
constexpr Duration kRecountAfter = milliseconds(500);
constexpr Duration kWasBusyFor = seconds(600);

// The intervals for polling Redis. The first applies right after a change, the second while Redis
// has not reached the ordered state yet, and the third once it has.
constexpr Duration kEagerInterval = milliseconds(10);
constexpr Duration kAwaitInterval = milliseconds(100);
constexpr Duration kCalmInterval = milliseconds(500);

// After a diskless copy, a primary withholds its stream until the next ACK, which may take a
// second. So the replica is asked for an ACK every kNudgeInterval, for kNudgeFor.
constexpr Duration kNudgeFor = milliseconds(1200);
constexpr Duration kNudgeInterval = milliseconds(50);

constexpr const char* kSaveName = "save";
constexpr const char* kStopName = "stop-writes-on-bgsave-error";
constexpr const char* kDatabasesName = "databases";
constexpr const char* kFsyncName = "appendfsync";
constexpr const char* kFsyncPauseName = "no-appendfsync-on-rewrite";
constexpr const char* kPriorityName = "replica-priority";
constexpr const char* kReplCompressionName = "repl-compression";

}  // namespace

RedisPilot::RedisPilot(std::string announce_host, std::uint16_t announce_port, Instant now)
    : wakeup_(now), backoff_(milliseconds(10), milliseconds(200)) {
  facts_.fenced = false;  // assume no fence until Redis has shown one
  // If azimuth freezes, its replica connection (the tap) stops acknowledging. With a maximum lag of
  // one second, Redis then refuses writes within two or three seconds.
  settings_.need(kLagName, "1");
  settings_.need("replica-read-only", "yes");
  // Without this setting, a replica would evict keys that its primary still has. Those keys would
  // be missing in reads at the replica, and after its promotion.
  settings_.need("replica-ignore-maxmemory", "yes");
  if (!announce_host.empty()) {
    settings_.need("replica-announce-ip", std::move(announce_host));
    settings_.need("replica-announce-port", std::to_string(announce_port));
  }
  settings_.need("repl-backlog-ttl", "0");
  settings_.need(kBacklogName, std::to_string(backlog_.rules().least),
                 PilotSettings::Rule::kAtLeast);
  settings_.need("repl-diskless-sync", "yes");
  delay_fork(false);
  // Redis 8 and Valkey 8 can send a full copy over a second connection. Turn that off, because such
  // a copy would bypass azimuth's code that checks, counts and queues copies.
  settings_.need("repl-rdb-channel", "no");
  settings_.need("dual-channel-replication-enabled", "no");
  settings_.need("rdb-del-sync-files", "yes");
  // Redis pauses writes at SHUTDOWN until its replicas have caught up. A replica without a vote
  // never acknowledges an offset, so that wait is kept shorter than Redis's ten seconds.
  settings_.need("shutdown-timeout", "3");
}

// --- the connection ----------------------------------------------------------------------------

void RedisPilot::on_connected(Instant now) {
  if (phase_ != Phase::kConnecting) return;
  phase_ = Phase::kOpen;
  known_ = {};
  if (!told_down_ && facts_.run_id.empty()) connection_.unseen_since = now;
  format_.on_connected();
  std::erase_if(refusals_, [](const auto& entry) {
    return entry.first != kTapName && entry.first != kReleaseName;
  });
  // Block writes until Redis is known to be in the ordered state. On the very first connection,
  // writes are blocked only after INFO has shown the version, because azimuth must not change an
  // unsupported server.
  if (!facts_.run_id.empty() && is_supported() && !spares()) set_fence(now, kFencedCount);
  ask_round(now, true);
}

void RedisPilot::on_disconnected(Instant now, std::string_view reason, std::uint64_t random) {
  if (phase_ == Phase::kWaitToConnect) return;
  phase_ = Phase::kWaitToConnect;
  wakeup_ = now + backoff_.next(random);
  out_.connect = false;  // pending requests in the outbox are obsolete
  out_.commands.clear();
  if (std::ranges::count(connection_.asked, Question::kRewrite, &Asked::question) != 0) {
    out_.rewritten = "LOADING the connection was lost";
  }
  connection_ = {};
  if (leaving_) left_ = true;
  if (!std::exchange(told_down_, true)) {
    emit("redis_down", std::string(reason.substr(0, kReasonBytesMax)));
  }
  LocalRedis next = facts_;
  next.alive = next.busy = next.busy_at_start = false;
  next.link_up = false;
  next.fenced = false;
  next.done = OrderKind::kFence;
  next.done_epoch = 0;
  set_fact(facts_, next);
}

void RedisPilot::on_process_ended() { set_fact(facts_.has_ended, true); }

void RedisPilot::hang_up(Instant now, std::string_view reason, std::uint64_t random) {
  out_.close = true;
  on_disconnected(now, reason, random);
}

void RedisPilot::on_tick(Instant now, std::uint64_t random) {
  if (now >= was_busy_until_) own_stalls_ = 0;
  set_fact(facts_.was_busy, own_stalls_ != 0);
  switch (phase_) {
    case Phase::kWaitToConnect:
      if (now < wakeup_ || left_) return;
      phase_ = Phase::kConnecting;
      out_.connect = true;
      wakeup_ = now + kConnectTimeout;
      return;
    case Phase::kConnecting:
      if (now >= wakeup_) hang_up(now, "connect timed out", random);
      return;
    case Phase::kOpen:
      break;
  }
  if (leaving_ && now >= leave_until_) left_ = true;
  watch_first_silence(now);
  if (connection_.asked.empty()) {
    const Duration interval = is_order_done() ? kSettingsInterval : kSettingsAgain;
    if (now >= connection_.poll_at && !leaving_)
      ask_round(now, now - connection_.settings_asked >= interval);
    return;
  }
  const Duration silence = now - connection_.progress;
  const auto reason = [&] { return "no reply for " + std::to_string(silence.ms) + " ms"; };
  if (silence >= silence_max() && excuses_silence(now)) return;
  if (silence >= give_up_after()) return hang_up(now, reason(), random);
  if (silence >= silence_max()) on_stuck(now, reason());
}

void RedisPilot::on_beat(Instant now) {
  connection_.poll_at = join_beat(now, connection_.poll_at, poll_interval(now));
}

void RedisPilot::on_stuck(Instant now, std::string reason) {
  if (!facts_.alive) return;
  set_fact(facts_.alive, false);
  facts_.busy = !stands_still_;
  if (facts_.busy) reason += ": it hangs, or " + std::string(kBusyText);
  emit("redis_stuck", std::move(reason));
  if (!facts_.busy || !connection_.lead_done) return;
  facts_.was_busy = true;
  ++own_stalls_;
  was_busy_until_ = now + kWasBusyFor;
}

// Keeps LocalRedis::busy_at_start. A Redis that has once refused a connection has restarted, so
// only the first connection counts.
void RedisPilot::watch_first_silence(Instant now) {
  if (connection_.unseen_since == kNever) return;
  const Duration silence = now - connection_.unseen_since;
  if (silence >= kFirstAnswerWithin) set_fact(facts_.busy_at_start, true);
  if (silence < primary_silence_max()) return;
  end_first_silence();
  set_fact(facts_.busy, true);
  emit("redis_stuck", "no answer since this node started: it hangs, or " + std::string(kBusyText));
}

void RedisPilot::end_first_silence() {
  connection_.unseen_since = kNever;
  set_fact(facts_.busy_at_start, false);
}

Instant RedisPilot::next_wakeup() const {
  if (left_) return kNever;
  if (phase_ != Phase::kOpen) return wakeup_;
  if (connection_.asked.empty()) return connection_.poll_at;
  Instant next = connection_.progress + (facts_.alive ? silence_max() : give_up_after());
  if (const Instant since = connection_.unseen_since; since != kNever)
    next = since + (facts_.busy_at_start ? primary_silence_max() : kFirstAnswerWithin);
  return leaving_ ? earlier_of(next, leave_until_) : next;
}

// --- commands to Redis -------------------------------------------------------------------------

void RedisPilot::send(Instant now, std::vector<std::string> words, Asked question) {
  if (connection_.asked.empty()) connection_.progress = now;
  out_.commands.push_back(std::move(words));
  question.when = now;
  connection_.asked.push_back(std::move(question));
}

void RedisPilot::send_setting(Instant now, Question question, const std::string& name,
                              std::string value, std::string text) {
  send(now, {"CONFIG", "SET", name, std::move(value)}, {question, name, std::move(text)});
}

void RedisPilot::ask_round(Instant now, bool with_settings) {
  nudge(now);
  for (auto& words : format_.ask(now, known_, known_.info))
    send(now, std::move(words), {Question::kFormat});
  const auto ask = [&](const std::string& name) {
    send(now, {"CONFIG", "GET", name}, {Question::kSetting, name});
  };
  const std::vector<std::string_view> info = divergence_.question();
  send(now, {info.begin(), info.end()}, {Question::kInfo, {}, {}, orders_});
  send(now, {"ROLE"}, {Question::kRole});
  if (with_settings) {
    connection_.settings_asked = now;
    connection_.checkpoints.retry_if_denied();
    for (const std::string& name : settings_.names()) ask(name);
    for (const char* const name : {kSaveName, kStopName, kDatabasesName}) ask(name);
    if (knows_memory()) ask(kBufferLimitName);
  }
  // An election relies on `appendfsync always`, so its end must be noticed at once.
  if (with_settings || facts_.aof_pending || fsyncs_always_)
    for (const char* const name : {kFsyncName, kFsyncPauseName}) ask(name);
  for (const char* const name : {kPriorityName, kLagName, kFenceName}) ask(name);
}

// Makes Redis recount the replicas that satisfy min-replicas-to-write. After being busy, Redis
// counts them before it reads their ACKs, finds none, and refuses writes for a second. Setting
// min-replicas-max-lag forces a count. The value goes to 2 and back, because Redis 7.0 ignores a
// CONFIG SET that changes nothing.
void RedisPilot::recount(Instant now) {
  if (phase_ != Phase::kOpen || !leads()) return;
  for (const char* const lag_s : {"2", "1"}) send_setting(now, Question::kChange, kLagName, lag_s);
}

// Kills a script that keeps a former primary BUSY, and so blocks its replication. No client is
// waiting for the result: the script's client was disconnected, or was told that the outcome is
// unknown. Redis refuses to kill a script that has written, and that error is ignored.
void RedisPilot::end_script(Instant now) {
  send(now, {"SCRIPT", "KILL"}, {Question::kTry, {}, "SCRIPT KILL"});
  send(now, {"FUNCTION", "KILL"}, {Question::kTry, {}, "FUNCTION KILL"});
}

// Makes a replica that has just synced send an ACK, so that its primary starts streaming at once.
// The command is not added to `connection_.asked`, because REPLCONF GETACK has no reply. If Redis
// refuses it, on_reply() skips the error.
void RedisPilot::nudge(Instant now) {
  if (effective() != OrderKind::kFollow || !known_.link_up) return;
  if (connection_.link_up_since == kNever || now - connection_.link_up_since > kNudgeFor) return;
  connection_.nudged = true;
  out_.commands.push_back({"REPLCONF", "GETACK", "*"});
}

// --- replies from Redis ------------------------------------------------------------------------

void RedisPilot::on_reply(Instant now, const RedisReply& reply) {
  if (phase_ != Phase::kOpen) return;
  const bool error = reply.kind == RedisReply::Kind::kError;
  if (error && connection_.nudged && lower_case(reply.text).find("replconf") != std::string::npos)
    return;
  if (connection_.asked.empty()) return hang_up(now, "a reply to no question", 0);
  const bool was_silent = now - connection_.progress >= kRecountAfter;
  connection_.progress = now;
  const Asked asked = std::move(connection_.asked.front());
  connection_.asked.pop_front();
  answer(now, asked, reply);
  if (was_silent) recount(now);
  if (phase_ == Phase::kOpen && leaving_ && connection_.asked.empty()) left_ = true;
}

void RedisPilot::answer(Instant now, const Asked& question, const RedisReply& reply) {
  const bool error = reply.kind == RedisReply::Kind::kError;
  const auto succeeded = [&](const std::string& what) {
    error ? refused(now, what, reply.text) : accepted(now, what);
    return !error;
  };
  switch (question.question) {
    case Question::kInfo:
      connection_.info_read = succeeded("INFO");
      if (!connection_.info_read) return;
      connection_.round_orders = question.orders;
      round_asked_ = question.when;
      answer_info(reply);
      return need_plain_stream(now);
    case Question::kRole:
      connection_.role_read = succeeded("ROLE") && apply_role(known_, reply);
      return;
    case Question::kSetting:
      if (succeeded("CONFIG GET")) answer_setting(question.name, reply);
      if (question.name == kFenceName) finish_round(now);
      return;
    case Question::kTry:
      if (!error) emit("redis_ordered", question.text);
      return;
    case Question::kCheckpoint:
      return connection_.checkpoints.on_reply(reply);
    case Question::kLastCheckpoint:
      connection_.checkpoints.on_reply(reply);
      if (connection_.checkpoints.waits()) return;
      set_fact(facts_.checkpoints, connection_.checkpoints.found());
      return set_fact(facts_.checkpoints_read_at, facts_.offset);
    case Question::kFormat:
      return format_.on_reply(reply);
    case Question::kLimit:
      read_replica_limit(reply);
      return change_replica_limit(now);
    case Question::kRewrite:
      if (question.name == kBufferLimitName) return send_rewrite(now, reply);
      out_.rewritten = error ? reply.text : std::string();
      return;
    case Question::kChange:
    case Question::kCommand:
      if (!succeeded(question.name)) return;
      if (question.question == Question::kChange) settings_.on_changed(question.name);
      if (question.text.empty()) return;
      return emit(question.question == Question::kCommand ? "redis_ordered" : "redis_setting",
                  question.text);
  }
}

void RedisPilot::answer_info(const RedisReply& reply) {
  connection_.info_read = reply.kind == RedisReply::Kind::kText;
  if (!connection_.info_read) return;
  // Remember the run id from the previous INFO, since `facts_` is updated only when a round ends.
  const std::string seen_before = known_.run_id;
  apply_info(known_, reply.text);
  known_.info = InfoFields(reply.text);
  const std::string unsupported = why_unsupported(known_.release());
  if (unsupported.empty()) {
    refusals_.erase(kReleaseName);
  } else {
    refusals_[kReleaseName] = {{unsupported}, kNever};
  }
  if (lead_run_id_.empty() && lead_epoch_ != 0) lead_run_id_ = known_.run_id;
  if (known_.run_id == facts_.run_id || known_.run_id == seen_before) return;
  // This is a new Redis process, so forget the state of the previous one.
  if (!facts_.run_id.empty()) {
    emit("redis_restarted", facts_.run_id + " -> " + known_.run_id);
    backlog_.forget();
  }
  settings_.forget();
  process_ = {.fence_moved = connection_.fence_sent.has_value()};
  connection_.lead_done = false;
}

// Turns off repl-compression, because azimuth (SyncGate) must be able to read the format of each
// full copy. The value for "off" differs between Redis and Valkey, so the pilot can choose it only
// after INFO has named the server. An extra round then reads the setting's current value before any
// order is carried out.
void RedisPilot::need_plain_stream(Instant now) {
  const std::string_view off = repl_compression_off(known_.release());
  if (off.empty() || leaving_) return;
  const bool is_new = std::ranges::count(settings_.names(), std::string(kReplCompressionName)) == 0;
  settings_.need(kReplCompressionName, std::string(off));
  if (is_new) ask_round(now, true);
}

void RedisPilot::answer_setting(std::string_view name, const RedisReply& reply) {
  if (reply.kind != RedisReply::Kind::kList) return;
  std::optional<std::string_view> value;
  if (reply.elements.size() == 2) value = reply.elements[1];
  if (name == kBufferLimitName) return read_replica_limit(reply);
  settings_.on_value(name, value);
  const bool only_read = name == kSaveName || name == kStopName || name == kDatabasesName ||
                         name == kPriorityName || name == kFsyncName || name == kFsyncPauseName;
  if (value && !only_read) first_values_.emplace(name, *value);
  std::optional<std::int64_t> number;
  if (value) number = static_cast<std::int64_t>(leading_number(*value));
  if (name == kFenceName) known_.min_replicas = number;
  if (name == kFenceName && !process_.fence_moved) found_fence_ = known_.min_replicas;
  if (name == kLagName) known_.max_lag = number;
  if (name == kPriorityName) priority_ = number;
  if (name == kDatabasesName) databases_ = number;
  if (name == kSaveName && value) saves_ = !value->empty();
  if (name == kFsyncName) fsyncs_always_ = value == "always";
  if (name == kFsyncPauseName) pauses_fsync_ = value == "yes";
  if (name == kStopName) stops_unsaved_ = value == "yes";
}

void RedisPilot::finish_round(Instant now) {
  if (!connection_.info_read || !connection_.role_read) {
    // A Redis that refuses INFO or ROLE cannot be controlled, so it counts as dead. If it is only
    // BUSY with a script, it gets the same grace period as a silent Redis.
    const auto refusal = refusals_.find("INFO");
    const bool busy = refusal != refusals_.end() && refusal->second.trouble.empty();
    if (!busy) set_fact(facts_.alive, false);
    if (!busy) end_first_silence();
    if (now - round_due_ >= silence_max()) on_stuck(now, "it refuses INFO");
    // Kill a busy script only if another node is the primary. That includes the case of a kFence
    // order that names a leader. This Redis is then a former primary, whose unreplicated writes
    // azimuth has yet to read.
    const bool another_leads = known_.role == RedisRole::kReplica ||
                               effective() == OrderKind::kFollow ||
                               (order_.kind == OrderKind::kFence && !order_.leader.empty());
    if (busy && another_leads && connection_.asked.empty()) end_script(now);
    connection_.poll_at = now + kAwaitInterval;
    return;
  }
  backoff_.reset();
  if (awaits_checkpoints(now)) {
    connection_.poll_at = now + kEagerInterval;
    return;
  }
  // Forget after a while that Redis has refused the tap (azimuth's replica connection). Only a new
  // attempt to attach can show whether Redis still refuses PSYNC.
  if (refusals_.contains(kTapName) && !pending_refusal(now, kTapName)) refusals_.erase(kTapName);
  tell_trouble(now);
  answered_ = connection_.round_orders;
  recall_found();
  notice_foreign_replicaof();
  notice_dropped_tap();
  update_facts(now);
  size_backlog(now);
  watch_copies(now);
  watch_dials(now);
  if (connection_.asked.empty()) decide(now);
  if (connection_.asked.empty() && answered_ != orders_) ask_round(now, false);
  round_due_ = connection_.poll_at = now + poll_interval(now);
}

void RedisPilot::update_facts(Instant now) {
  const bool replica = known_.role == RedisRole::kReplica;
  const bool syncing = replica && (known_.sync_in_progress || known_.link == RedisLink::kSync);
  const bool loading = known_.loading && !known_.async_loading;
  const bool link_up = replica && known_.link_up && !syncing;
  if (!link_up) connection_.link_up_since = kNever;
  if (link_up && connection_.link_up_since == kNever) connection_.link_up_since = now;
  // Detect an interrupted full copy. Redis discards its data before it loads a copy, so an
  // interrupted load leaves an empty data set under the old replid and offset. Remember the replid
  // and offset when the load begins. The copy is complete once the link is up, or once either value
  // has changed. The second test is needed because Redis loads a fully received copy even if the
  // link is lost.
  std::optional<BeforeCopy>& copy = process_.unfinished_copy;
  if (loading && replica && process_.has_served && !copy)
    copy = BeforeCopy{known_.replid, known_.offset};
  const bool taken_over = copy && (known_.replid != copy->replid || known_.offset > copy->offset);
  const bool whole = !loading && (link_up || taken_over);
  if (!replica || whole) copy.reset();
  const bool served = std::exchange(process_.has_served, process_.has_served || !loading);
  if (!served) unserved_at_ = now;
  end_first_silence();

  LocalRedis next;
  next.alive = true;
  next.was_busy = facts_.was_busy;
  next.trouble = facts_.trouble;
  next.disk_trouble = disk_trouble();
  next.counts_reads = known_.memory_max != 0 && known_.evicts_unused;
  next.copying = loading || syncing || prepares_aof();
  next.loading = next.copying || copy.has_value();
  next.only_prepares_aof = prepares_aof() && !loading && !syncing && !copy;
  const bool was_copying = facts_.copying && !facts_.master && facts_.run_id == known_.run_id &&
                           facts_.primary != kParkedPrimary;
  // Count the full copies that broke off. A process's first load (`served` is false) reads its own
  // file, and is not a copy.
  const bool broke = was_copying && served && !next.copying && replica && !link_up;
  next.copies_broken = facts_.copies_broken + (broke ? 1 : 0);
  next.master = known_.role == RedisRole::kMaster;
  next.link_up = link_up;
  next.forgets_offset = forgets_offset();
  next.persists = persists();
  next.keeps_nothing = !known_.loading && saves_.has_value() && !next.persists;
  if (!loading) next.checkpoints = connection_.checkpoints.found();
  if (connection_.checkpoints.has_read(known_.info))
    next.checkpoints_read_at = known_.info.number("master_repl_offset");
  next.empty =
      known_.info.keys() + known_.info.number("number_of_functions") <= next.checkpoints.size();
  next.keyless = known_.info.keys() == 0;
  next.fenced = fenced();
  next.run_id = known_.run_id;
  if (replica) next.primary = known_.master_host + ":" + std::to_string(known_.master_port);
  if (next.master && spares()) {
    // The defaults are the values that a newly started Redis reports.
    std::int64_t changes = 0, save_took_s = -1;
    known_.info.read("rdb_changes_since_last_save", changes);
    known_.info.read("rdb_last_bgsave_time_sec", save_took_s);
    const bool written = changes != 0 || save_took_s != -1 || known_.connected_replicas > 0;
    next.use = written ? Provenance::Use::kWritten : Provenance::Use::kWritable;
  }
  next.release = format_.release(known_);
  next.priority_zero = priority_ == 0;
  next.needs = {static_cast<std::uint32_t>(databases_.value_or(0)), least_copy_format(next.release),
                module_bits(known_.info)};
  next.replid = known_.replid;
  next.replid2 = known_.replid2;
  next.second_offset = known_.second_offset;
  next.offset = known_.offset_or_zero();
  // Without a link, slave_repl_offset may be wrong, but master_repl_offset is still valid.
  if (replica && !link_up)
    next.offset = std::max(next.offset, known_.info.number("master_repl_offset"));
  if (process_.tap && process_.tap->replid == next.replid)
    next.offset = std::max(next.offset, process_.tap->offset);
  next.asked.at = round_asked_;
  if (!next.master) connection_.lead_done = false;
  if (leads()) connection_.lead_done = true;
  judge_done(next);
  // Call watch_aof() before watch_divergence(), since watch_aof() needs `divergence_` as of the
  // last round.
  watch_aof(next);
  watch_divergence(now, next);
  tell_persistence();
  if (std::exchange(told_down_, false) || !facts_.alive) {
    emit("redis_up", "it answers, " + known_.version_text());
  }
  set_fact(facts_, next);
}

void RedisPilot::emit(std::string name, std::string text, LogLevel level) {
  out_.events.push_back({std::move(name), std::move(text), level});
}

Duration RedisPilot::primary_silence_max() const {
  return fixed_silence_.value_or(busy_primary_wait(own_stalls_ + stalled_members_));
}

Duration RedisPilot::silence_max() const {
  const bool may_lead = connection_.lead_done || connection_.unseen_since != kNever;
  return may_lead ? primary_silence_max() : fixed_silence_.value_or(kOtherSilenceMax);
}

Duration RedisPilot::give_up_after() const {
  return std::max(kGiveUpAfter, Duration{3 * silence_max().ms});
}

Duration RedisPilot::poll_interval(Instant now) const {
  const bool follows = effective() == OrderKind::kFollow;
  const bool settled = is_order_done() && !facts_.loading && !facts_.aof_pending;
  // Polling faster does not help while Redis refuses commands.
  if (!trouble_.empty()) return now < eager_until_ ? kAwaitInterval : kCalmInterval;
  if (!settled) return now < eager_until_ ? kEagerInterval : kAwaitInterval;
  const bool nudging = follows && connection_.link_up_since != kNever &&
                       now - connection_.link_up_since <= kNudgeFor;
  return nudging ? kNudgeInterval : kCalmInterval;
}

// --- calls from the pilot's owner --------------------------------------------------------------

void RedisPilot::set_login(std::string username, std::string password) {
  // Set masteruser and masterauth even if they are empty, because the primary would refuse a login
  // that is left over in Redis's settings.
  settings_.need("masteruser", std::move(username));
  settings_.need("masterauth", std::move(password), PilotSettings::Rule::kEqual, true);
  // Read the settings again soon, as a CONFIG SET with the old password may be in flight.
  connection_.settings_asked = {};
}

void RedisPilot::set_tls_replication(bool tls) {
  settings_.need("tls-replication", tls ? "yes" : "no");
}

void RedisPilot::on_tunnel_port(Instant now, const TunnelPort& port) {
  tunnel_ = port;
  on_news(now);
}

void RedisPilot::on_tap(Instant now, bool attached, std::string_view replid) {
  if (attached) {
    process_.tap = AttachedTap{now, std::string(replid), 0};
    accepted(now, kTapName);
  } else {
    process_.tap.reset();
  }
  if (may_have_copied_unseen()) set_fact(facts_.aof_pending, true);
  on_news(now);
}

void RedisPilot::on_applied(Instant /*now*/, std::uint64_t offset) {
  if (!process_.tap) return;
  process_.tap->offset = std::max(process_.tap->offset, offset);
  if (!facts_.alive || process_.tap->replid != facts_.replid) return;
  set_fact(facts_.offset, std::max(facts_.offset, offset));
}

PilotOutbox RedisPilot::take_outbox() {
  out_.want_tap = wants_tap();
  if (stand_in_) tunnel_ = {};  // the owner now closes that port
  out_.want_tunnel_epoch = effective() == OrderKind::kFollow && !stand_in_ ? order_.epoch : 0;
  return std::exchange(out_, {});
}

}  // namespace azimuth
