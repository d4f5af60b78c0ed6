// The part of RedisPilot (the pilot) that interprets Redis's replies. It derives the AOF's state,
// detects writes that a replica failed to apply, sizes the buffers, and tracks refused commands.
#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "health/base/numbers.h"
#include "health/redis/parked.h"
#include "health/redis/redis_pilot.h"
#include "health/redis/replica_buffer.h"

namespace azimuth {
namespace {

// How long the pilot waits for the AOF of a parked Redis (parked.h) to be switched on, once Redis
// has loaded its snapshot. The wait needs a limit, because the AOF may never be switched on.
constexpr Duration kAofSwitchedOnWithin = seconds(3);

// A replica that is catching up receives writes faster than clients made them. So its write rate
// is measured only when both of these hold:
// - Its link has been up for kCatchingUpFor.
// - It is abreast of the primary: it lags by at most kAbreastBytes or kAbreastSeconds of writes.
constexpr Duration kCatchingUpFor = seconds(5);
constexpr double kAbreastSeconds = 2;
constexpr double kAbreastBytes = 1 * kMiB;

// A second copy may follow a mere accident, such as a failover.
constexpr unsigned kRepeatedCopiesMin = 3;

constexpr Duration kRetryPassing = milliseconds(100);
constexpr Duration kRetryRefused = milliseconds(5000);
constexpr Duration kTapRefusedFor = milliseconds(10000);
constexpr Duration kTellTroubleAgain = milliseconds(10000);

bool has_connection(RedisLink link) {
  return link != RedisLink::kConnect && link != RedisLink::kConnecting;
}

}  // namespace

bool RedisPilot::parked() const {
  return known_.role == RedisRole::kReplica &&
         known_.master_host + ":" + std::to_string(known_.master_port) == kParkedPrimary;
}

// Whether Redis was started from its snapshot, and its AOF is about to be switched on.
bool RedisPilot::is_aof_due() const {
  return expects_aof_ && known_.info.number("aof_enabled") == 0 &&
         (!process_.has_served || round_asked_ < unserved_at_ + kAofSwitchedOnWithin);
}

// A parked Redis (parked.h) follows nobody until its AOF is on, so the file misses no write.
bool RedisPilot::awaits_aof() const { return parked() && is_aof_due(); }

// Whether a parked Redis still waits for its first AOF rewrite. Until that rewrite ends, Redis
// appends nothing to the AOF, so Redis may replicate but must not be elected. A failed rewrite ends
// the wait, which could otherwise last for ever.
bool RedisPilot::prepares_aof() const {
  return awaits_aof() || (parked() && known_.info.number("aof_rewrite_in_progress") != 0 &&
                          known_.info.text("aof_last_bgrewrite_status") == "ok");
}

bool RedisPilot::forgets_offset() const {
  // Keep the previous result while Redis loads, because INFO then reports aof_enabled:0.
  if (known_.loading) return facts_.forgets_offset;
  return known_.info.number("aof_enabled") != 0 || awaits_aof() ||
         (known_.release().major == 6 && saves_.value_or(false));
}

// Starts reading the checkpoints in Redis's data if that is due. Returns true while the read is
// pending, or must be repeated. The caller must then postpone updating `facts_` until the next
// round, so that loaded data is never reported without its checkpoints.
bool RedisPilot::awaits_checkpoints(Instant now) {
  CheckpointReader& reader = connection_.checkpoints;
  if (reader.waits()) return true;
  if (std::exchange(connection_.checkpoints_asked, false)) return reader.should_retry();
  if (reader.has_read(known_.info)) return false;
  const bool linked = known_.role == RedisRole::kReplica && known_.link_up;
  const bool moves = linked && known_.offset != std::exchange(last_round_offset_, known_.offset);
  if (known_.loading || connection_.lead_done || moves) {
    reader.forget();
    return false;
  }
  if (effective() == OrderKind::kLead || effective() == OrderKind::kStand || leaving_) return false;
  // A GET of a missing key raises keyspace_misses in the operator's statistics. So look for the
  // checkpoint key only in the databases where an election may need it.
  const int first_database = !persists() ? kCheckpointDatabaseMax : linked ? 1 : 0;
  for (auto& words : reader.ask(known_.info, first_database))
    send(now, std::move(words), {Question::kCheckpoint});
  if (reader.waits()) ask_round(now, false);
  return connection_.checkpoints_asked = reader.waits();
}

// Whether Redis may have taken a full copy since the last INFO. A small copy can finish between two
// polls, and the only sign is that the tap has reconnected. After a copy, writes do not reach the
// AOF until it is rewritten. So with `appendfsync always`, Redis does not count for `quorum` writes
// from the tap's reconnect until the next INFO.
bool RedisPilot::may_have_copied_unseen() const {
  return process_.appends && fsyncs_always_ && !facts_.master && process_.tap &&
         round_asked_ < process_.tap->since;
}

// Determines whether writes reach the AOF. They do not during the first rewrite, which creates the
// file after a full copy or after the AOF is switched on. They do during later rewrites, but INFO
// does not tell the two kinds apart. So a rewrite counts as the first, unless an earlier poll saw
// the same data with an AOF and no rewrite. A scheduled rewrite counts too, because Redis
// reschedules a first rewrite that has failed.
void RedisPilot::watch_aof(LocalRedis& next) {
  const bool enabled = known_.info.number("aof_enabled") != 0;
  const bool rewrites = known_.info.number("aof_rewrite_in_progress") != 0 ||
                        known_.info.number("aof_rewrite_scheduled") != 0;
  const bool copied = !next.master && divergence_.has_copied(known_.info);
  process_.appends = enabled && !known_.loading && (!rewrites || (process_.appends && !copied));
  next.aof_pending = (enabled && !process_.appends) || is_aof_due() || may_have_copied_unseen();
  next.fsyncs_always = fsyncs_always_;
  next.syncs_each_write = (enabled || awaits_aof()) && fsyncs_always_ && !pauses_fsync_;
  // A new AOF is not 0 bytes long: it holds the snapshot of an empty data set. Only a larger file
  // shows that something was written.
  constexpr std::uint64_t kEmptySnapshotBytesMax = 256;
  next.has_appended = known_.info.number("aof_current_size") >
                      std::min(known_.info.number("aof_base_size"), kEmptySnapshotBytesMax);
}

void RedisPilot::watch_divergence(Instant now, LocalRedis& next) {
  divergence_.observe(known_.info, next.done == OrderKind::kLead);
  next.diverged = divergence_.found();
  if (!next.diverged || facts_.diverged) return;
  emit("redis_diverged", "it " + std::string(kDivergedText) + "; its log names the command",
       LogLevel::kError);
  if (now > copy_at_ + kCopyPauseMax) copy_pauses_.reset();
  copy_at_ = now + copy_pauses_.next(next.offset);
}

// --- whether Redis connects to its tunnel

// Returns source_port() if Redis has been pointed at it, and is free to connect but has not.
std::uint16_t RedisPilot::unconnected_port() const {
  const bool should = effective() == OrderKind::kFollow && dials_source() && !known_.loading;
  return facts_.alive && should && !has_connection(known_.link) ? source_port() : std::uint16_t{0};
}

void RedisPilot::watch_dials(Instant now) {
  if (dials_source() && has_connection(known_.link)) return on_dialed();
  const std::uint16_t before = missed_port(now);
  process_.dials.on_poll(now, unconnected_port());
  if (const std::uint16_t after = missed_port(now); after != before) tell_missed(after);
}

void RedisPilot::on_stand_in_missed(Instant now) {
  // Later releases connect at once, but Redis 6.0 waits for its timer, which a busy Redis delays.
  const std::uint16_t port = unconnected_port();
  if (port == 0 || known_.version.starts_with("6.0.")) return;
  process_.dials.on_missed(now, port);
  tell_missed(port);
}

void RedisPilot::tell_missed(std::uint16_t port) {
  emit("redis_not_connecting", not_connecting_text(port) + "; " + std::string(kNotConnectingAdvice),
       LogLevel::kError);
}

// --- full copies

void RedisPilot::on_copy(CopyStep step) {
  on_dialed();
  process_.copy_delivered = step == CopyStep::kDelivered;
  if (step != CopyStep::kBegun || ++process_.copies_begun < kRepeatedCopiesMin) return;
  emit("copies_repeat",
       "full copy " + std::to_string(process_.copies_begun) +
           " in a row begins; `azimuth doctor` says what to raise",
       LogLevel::kWarn);
}

void RedisPilot::watch_copies(Instant now) {
  if (facts_.link_up) process_.copy_delivered = false;
  if (connection_.lead_done || abreast(now)) process_.copies_begun = 0;
}

unsigned RedisPilot::repeated_copies() const {
  const bool keeps_up = facts_.link_up && !is_behind();
  return keeps_up || process_.copies_begun < kRepeatedCopiesMin ? 0 : process_.copies_begun;
}

// Redis answers nobody while it drops its old data to load a copy. It then counts as loading, and
// not as dead. This needs no deadline: Redis keeps sending empty lines to its source, which
// disconnects after repl-timeout without them.
bool RedisPilot::excuses_silence(Instant now) {
  if (!process_.copy_delivered || !facts_.alive || effective() != OrderKind::kFollow) return false;
  connection_.progress = now;
  LocalRedis next = facts_;
  next.copying = next.loading = true;
  next.link_up = false;
  judge_done(next);
  set_fact(facts_, next);
  return true;
}

// --- the limit of a replica's output buffer

// The operator may set this limit too, so every change begins with a new reading.
void RedisPilot::ask_replica_limit(Instant now, Question question) {
  send(now, {"CONFIG", "GET", kBufferLimitName}, {question, kBufferLimitName});
}

void RedisPilot::read_replica_limit(const RedisReply& reply) {
  known_.replica_limit.reset();
  if (reply.elements.size() == 2) known_.replica_limit = ReplicaLimit::in(reply.elements[1]);
}

// Returns the limit that should replace the last one read, if any. A replica needs the limit too,
// since it may send copies.
std::optional<ReplicaLimit> RedisPilot::due_replica_limit() const {
  const std::optional<ReplicaLimit>& present = known_.replica_limit;
  if (!present || present->is_by_operator() || !knows_memory() || released_) return std::nullopt;
  // Since Redis 7.0, all replicas share one buffer. Before, each has its own. The tap's stays
  // small.
  const std::uint64_t buffers =
      leading_number(known_.version) >= 7 ? 1 : std::max(known_.connected_replicas, 2U) - 1;
  const MemoryRoom room = memory_room(known_.info, usable_bytes_);
  const ReplicaLimit due = leaving_ ? ReplicaLimit{} : replica_limit_for(*present, room, buffers);
  return due != *present ? std::optional(due) : std::nullopt;
}

void RedisPilot::change_replica_limit(Instant now) {
  const std::optional<ReplicaLimit> due = due_replica_limit();
  if (!due) return;
  const ReplicaLimit former = std::exchange(known_.replica_limit, due).value_or(ReplicaLimit{});
  send_setting(now, Question::kChange, kBufferLimitName, due->text(),
               std::string(kBufferLimitName) + " " + former.text() + " " + due->text());
  if (!leaving_) ask_round(now, false);
}

// --- the backlog: its measurements and its wanted size

bool RedisPilot::follows_steadily(Instant now) const {
  return connection_.link_up_since != kNever && now - connection_.link_up_since > kCatchingUpFor;
}

bool RedisPilot::is_behind() const {
  if (primary_replid_ != known_.replid) return false;  // offsets of two replids are not comparable
  const double room = std::max(kAbreastBytes, kAbreastSeconds * writes_.bytes_per_s());
  return static_cast<double>(facts_.offset) + room < static_cast<double>(primary_offset_);
}

// Sizes the backlog to fit the write rate. A replica does so too, as it may become the primary.
void RedisPilot::size_backlog(Instant now) {
  const std::uint64_t size = known_.info.number("repl_backlog_size");
  if (size == 0) return;
  const bool steady = known_.role == RedisRole::kMaster ? known_.backlog_active
                                                        : follows_steadily(now) && !is_behind();
  if (steady) {
    writes_.on_offset(now, known_.replid, facts_.offset);
  } else {
    writes_.on_gap();
  }
  if (const auto first = first_values_.find(kBacklogName); first != first_values_.end())
    backlog_.set_found(leading_number(first->second));
  backlog_.on_size(size, leading_number(known_.version) >= 7);
  backlog_.on_memory(memory_room(known_.info, usable_bytes_));
  backlog_.on_rate(now, writes_.bytes_per_s(), known_.memory_max);
  using Rule = PilotSettings::Rule;
  settings_.need(kBacklogName, std::to_string(backlog_.wanted()),
                 backlog_.shrinks() ? Rule::kAtMost : Rule::kAtLeast);
}

void RedisPilot::set_backlog(const BacklogRules& rules) {
  backlog_.set_rules(rules);
  settings_.need(kBacklogName, std::to_string(rules.least), PilotSettings::Rule::kAtLeast);
}

void RedisPilot::on_primary(std::string_view replid, std::uint64_t offset, const CopyNeeds& needs) {
  primary_needs_ = needs;
  primary_replid_ = replid;
  primary_offset_ = offset;
}

bool RedisPilot::abreast(Instant now) const {
  return primary_replid_ == known_.replid && follows_steadily(now) && !is_behind();
}

RedisNumbers RedisPilot::numbers() const {
  RedisNumbers numbers;
  numbers.backlog_bytes = known_.info.number("repl_backlog_size");
  numbers.backlog_wanted = backlog_.wanted();
  numbers.backlog_first = known_.info.number("repl_backlog_first_byte_offset");
  numbers.backlog_held = known_.info.number("repl_backlog_histlen");
  numbers.write_bytes_per_s = writes_.bytes_per_s();
  // Redis computes used_memory_dataset as used_memory minus overhead, which can underflow. Cap it.
  numbers.dataset_bytes =
      std::min(known_.info.number("used_memory_dataset"), known_.info.number("used_memory"));
  if (const std::uint64_t to_save = known_.info.number("current_save_keys_total"); to_save != 0) {
    numbers.saved_share = static_cast<double>(known_.info.number("current_save_keys_processed")) /
                          static_cast<double>(to_save);
  }
  return numbers;
}

// --- refused commands: their effect, retries and messages

void RedisPilot::refused(Instant now, const std::string& what, std::string_view error) {
  RedisTrouble trouble = explain_refusal(what, error);
  const Duration delay = trouble.empty() ? kRetryPassing : kRetryRefused;
  refusals_[what] = {std::move(trouble), now + delay};
  if (what == kFenceName) connection_.fence_sent.reset();
  tell_trouble(now);
}

void RedisPilot::accepted(Instant now, const std::string& what) {
  if (refusals_.erase(what) != 0) tell_trouble(now);
}

void RedisPilot::tell_trouble(Instant now) {
  // No order can be carried out if Redis refuses one of the commands or settings in kVital. Other
  // settings are optional.
  constexpr std::string_view kVital[] = {"INFO",   "ROLE",     "CONFIG GET", "REPLICAOF",
                                         kTapName, kFenceName, kLagName,     kReleaseName};
  RedisTrouble first, vital;
  for (const auto& [what, refusal] : refusals_) {
    if (first.empty()) first = refusal.trouble;
    if (vital.empty() && std::ranges::count(kVital, what) != 0) vital = refusal.trouble;
  }
  set_fact(facts_.trouble, vital.text());
  const std::string text = first.text();
  if (text == trouble_.text()) return;
  trouble_ = std::move(first);
  out_.facts_changed = true;
  std::erase_if(told_troubles_,
                [&](const auto& told) { return now >= told.second + kTellTroubleAgain; });
  // If the same problem comes and goes, log it at most once per kTellTroubleAgain.
  if (!told_troubles_.emplace(text, now).second) return;
  emit(text.empty() ? "redis_trouble_over" : "redis_trouble", text,
       text.empty() ? LogLevel::kInfo : LogLevel::kError);
}

void RedisPilot::tell_persistence() {
  if (known_.loading || awaits_aof()) return;  // Redis reports aof_enabled:0 while it loads
  if (known_.info.text("aof_enabled") != "0" || saves_.value_or(true)) return;
  if (std::exchange(process_.told_unsaved, true)) return;
  emit("redis_keeps_nothing",
       "appendonly is no and save is empty: what this Redis holds is gone when its process ends; "
       "if every Redis of the cluster ends at once, all data is lost",
       LogLevel::kWarn);
}

// Warns if a client other than azimuth has sent REPLICAOF. The sign is that Redis has left the role
// that the pilot gave it, although Redis has not restarted.
void RedisPilot::notice_foreign_replicaof() {
  if (facts_.run_id != known_.run_id || facts_.done_epoch != order_.epoch) return;
  const bool replica = known_.role == RedisRole::kReplica;
  const bool undone = facts_.done == OrderKind::kLead
                          ? replica
                          : facts_.done == OrderKind::kFollow && !dials_source();
  if (!undone) return;
  const std::string words =
      replica ? known_.master_host + " " + std::to_string(known_.master_port) : "NO ONE";
  out_.repointed =
      "somebody else has sent REPLICAOF " + words +
      ", and azimuth undoes it: stop any Sentinel, operator or script that manages this Redis";
  emit("redis_repointed", *out_.repointed, LogLevel::kWarn);
}

// Detects that Redis has dropped the tap (azimuth's replica connection). The socket may not show
// that: up to Redis 7.0, a forked child keeps a closed connection open. So the tap counts as
// attached only while two things hold. Redis has a replica that announces no port, as the tap does.
// And the replication id is unchanged, since Redis drops all replicas when that id changes.
void RedisPilot::notice_dropped_tap() {
  if (!process_.tap || round_asked_ <= process_.tap->since) return;
  const auto others = std::ranges::count_if(
      known_.replicas, [](const RedisReplica& each) { return each.port != 0; });
  if (known_.replid == process_.tap->replid && std::cmp_greater(known_.connected_replicas, others))
    return;
  process_.tap.reset();
  out_.close_tap = true;
}

// A failed snapshot blocks writes only if Redis has save points and stop-writes-on-bgsave-error is
// yes.
std::string RedisPilot::disk_trouble() const {
  const bool matters = known_.append_failed || (saves_.value_or(false) && stops_unsaved_);
  return matters ? trouble_with_disk(known_).text() : std::string();
}

bool RedisPilot::pending_refusal(Instant now, const std::string& what) const {
  const auto found = refusals_.find(what);
  return found != refusals_.end() && now < found->second.retry_at;
}

void RedisPilot::on_tap_trouble(Instant now, const RedisTrouble& trouble) {
  refusals_[kTapName] = {trouble, now + kTapRefusedFor};
  tell_trouble(now);
}

}  // namespace azimuth
