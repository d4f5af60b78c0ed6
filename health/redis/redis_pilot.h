// The pilot brings the local redis-server into the state that a RedisOrder asks for, and reports
// the measured state (the facts). It does no I/O. Its owner sends the outbox's commands in order
// over one connection, and passes each reply back. The owner also opens and closes the *tap*
// (azimuth's own connection as a replica), the *tunnel* (a local port that leads to the primary)
// and the *stand-in* (a local port that plays the primary for one handshake).
//
// Invariants: the *fence*, a setting that blocks writes, is set before any step that could make
// Redis a writable primary by accident, and is lifted last (I2). The exception is RedisOrder::spare
// (I13). REPLICAOF only ever names this node's own tunnel or its stand-in, which sends no write
// (I5). Uncertain state is read again. The former value of every changed setting is remembered.
// Pure; owned by the control thread. README.md lists the behaviour of Redis 7.0's replication.c
// that the pilot relies on.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/instant.h"
#include "health/base/backoff.h"
#include "health/base/event.h"
#include "health/redis/backlog_size.h"
#include "health/redis/checkpoint_reader.h"
#include "health/redis/dial_watch.h"
#include "health/redis/format_reader.h"
#include "health/redis/local_redis.h"
#include "health/redis/redis_pilot_settings.h"
#include "health/redis/redis_state.h"
#include "health/redis/replica_buffer.h"
#include "health/redis/stand_in_handshake.h"
#include "session/info_fields.h"

namespace azimuth {

// The local port to which this node's Redis connects in order to replicate from the primary of
// `epoch`. The pilot's owner has already opened the port.
struct TunnelPort {
  std::uint64_t epoch = 0;
  std::uint16_t port = 0;  // on 127.0.0.1
};

struct PilotOutbox {
  bool connect = false;  // connect to Redis now; after a disconnect, the pilot backs off first
  bool close = false;
  std::vector<std::vector<std::string>> commands;
  // Whether the tap should be open. The field is set in every outbox, not only after a change. The
  // tap shows which writes Redis has applied. A primary also needs the tap for its offset to
  // advance: without any replica, Redis has no backlog and does not count the offset.
  bool want_tap = false;
  bool close_tap = false;  // Redis has dropped the tap, although its socket is still open
  // The epoch of the tunnel that Redis should replicate through. 0 means to close any tunnel.
  std::uint64_t want_tunnel_epoch = 0;
  bool close_stand_in = false;  // comes before `open_stand_in`
  // Open the stand-in for this handshake, and call on_stand_in_port().
  std::optional<ResumePlan> open_stand_in;
  std::vector<Event> events;
  bool facts_changed = false;
  // The result of rewrite_config(): Redis's error, or an empty text on success.
  std::optional<std::string> rewritten;
  // A warning for the operator, set when a client other than azimuth has sent REPLICAOF to Redis.
  std::optional<std::string> repointed;
};

// Figures from the last poll of Redis, for status output and the progress of syncs.
struct RedisNumbers {
  std::uint64_t backlog_bytes = 0;  // repl-backlog-size; 0: not known
  std::uint64_t backlog_wanted = 0;
  // The offset of the backlog's first byte, and the number of bytes that the backlog holds.
  std::uint64_t backlog_first = 0, backlog_held = 0;
  double write_bytes_per_s = 0;
  double saved_share = 0;           // progress of the running snapshot or full copy, from 0 to 1
  std::uint64_t dataset_bytes = 0;  // the size of the data in memory
};

// The steps of a full copy to this node's Redis, as the tunnel sees them.
enum class CopyStep : std::uint8_t { kBegun, kDelivered, kDisconnected };

// The pilot polls Redis in rounds. A round reads INFO, ROLE and the settings that block writes. A
// command that changes Redis is sent only when no reply is outstanding, and the next round checks
// its effect. Only the command that blocks writes (the fence) is sent without waiting.
class RedisPilot {
 public:
  RedisPilot(std::string announce_host, std::uint16_t announce_port, Instant now);

  // Sets masteruser and masterauth, which are the same on all members. Call before the first
  // connection, or before a reconnect.
  void set_login(std::string username, std::string password);
  // Whether the tunnel port speaks TLS. Unless this is called, tls-replication is left alone.
  void set_tls_replication(bool tls);
  // A connected Redis counts as dead after a silence of `most`. Without `most`, the limit is
  // busy_primary_wait() for a primary that takes writes, and five seconds for any other Redis. Pass
  // `stands_still` if its process is known to be frozen, so that it is not reported as busy.
  void set_silence(std::optional<Duration> most, bool stands_still = false) {
    fixed_silence_ = most;
    stands_still_ = stands_still;
  }
  // Reports how many other members are LocalRedis::was_busy. Each lengthens busy_primary_wait().
  void set_stalled_members(unsigned count) { stalled_members_ = count; }
  // Pass true while gossip knows of no other member, which could need this Redis's backlog.
  void set_only_member(bool is_only) { is_only_member_ = is_only; }
  void set_backlog(const BacklogRules& rules);
  // See BacklogSizer::stretch().
  void stretch_backlog(bool wanted) { backlog_.stretch(wanted); }
  // See BacklogSizer::serve_merges().
  void keep_backlog_for_merges(bool wanted) { backlog_.serve_merges(wanted); }
  // See BacklogSizer::await_member().
  void await_member(bool awaited) { backlog_.await_member(awaited); }
  // Pass true to make Redis wait about a second before it forks for a full copy, so that replicas
  // can share the fork. That takes effect at the next poll, as delays_fork() then shows.
  void delay_fork(bool wanted) {
    wants_fork_delay_ = wanted;
    settings_.need(kForkDelayName, wanted ? "1" : "0");
  }
  bool delays_fork() const { return wants_fork_delay_ && settings_.holds(kForkDelayName); }
  // Call if it is known how much memory Redis may use (memory_room.h).
  void set_usable_memory(std::uint64_t bytes) { usable_bytes_ = bytes; }
  // Call if Redis was started with its AOF off, and the AOF will be switched on after the load.
  // Redis is `aof_pending` from its start, and replicates only with the AOF on if it is parked.
  void expect_aof() { expects_aof_ = true; }
  // These two methods preserve across restarts whether Redis has failed to apply a write. The owner
  // saves divergence(), and passes the saved text to set_divergence() before the first connection.
  void set_divergence(std::string_view saved) { divergence_ = Divergence(saved); }
  const std::string& divergence() const { return divergence_.to_save(); }
  // Passes in the original values of Redis's settings, which an earlier azimuth process has saved
  // from found(). Call before the first connection.
  void set_found(std::map<std::string, std::string> saved) { first_values_ = std::move(saved); }

  // With `resume`, Redis first replicates from the stand-in, until that handshake has ended. Only
  // kFollow and kLead may have one. A repeated order is ignored.
  void set_order(Instant now, const RedisOrder& order,
                 const std::optional<ResumePlan>& resume = std::nullopt);
  // Call with the stand-in's port on 127.0.0.1 once it is open. Call with 0 if it cannot be opened,
  // and when its handshake has ended in whatever way. The owner limits that time.
  void on_stand_in_port(Instant now, std::uint16_t port);
  void on_connected(Instant now);  // call after the login has succeeded
  void on_disconnected(Instant now, std::string_view reason, std::uint64_t random);
  // Call while Redis is disconnected, if its process is known to be gone.
  void on_process_ended();
  void on_reply(Instant now, const RedisReply& reply);
  // Returns the number of outstanding replies. REPLCONF GETACK has no reply, and is not counted.
  std::size_t unanswered() const { return connection_.asked.size(); }
  void on_tunnel_port(Instant now, const TunnelPort& port);  // Call once the tunnel's port is open.
  // Call when the tap has attached or ended. `replid` is the replication id of the tap's stream,
  // which never changes during a connection.
  void on_tap(Instant now, bool attached, std::string_view replid = {});
  // Reports that Redis keeps refusing the tap (azimuth's replica connection). An empty `trouble`
  // clears the report.
  void on_tap_trouble(Instant now, const RedisTrouble& trouble);
  // Reports the primary's latest known position. The position shows whether this replica is still
  // catching up, in which case its offset does not reflect the write rate. `needs` says what a
  // Redis must have to load the primary's data. The pilot forces a full copy on a Redis that has
  // failed to apply a write, but only if that Redis meets `needs`.
  void on_primary(std::string_view replid, std::uint64_t offset, const CopyNeeds& needs = {});
  // Call when the tap (azimuth's replica connection) shows that Redis has applied writes up to
  // `offset`. The tap shows this sooner and more exactly than INFO does.
  void on_applied(Instant now, std::uint64_t offset);
  void on_copy(CopyStep step);
  // Call when Redis has connected to the stand-in, or to the tunnel to an external source.
  void on_dialed() { process_.dials.on_dialed(); }
  // Call before on_stand_in_port(0) if the stand-in's time has run out without a connection.
  void on_stand_in_missed(Instant now);
  void on_tick(Instant now, std::uint64_t random);
  // Makes the next round due now, if it is due soon (health/base/beat.h).
  void on_beat(Instant now);
  // Runs CONFIG REWRITE. The file always gets the min-replicas-to-write that blocks writes (the
  // fence), even if Redis is taking writes now. A Redis that restarts from that file thus starts
  // fenced. The file never gets azimuth's own limit for replicas (replica_buffer.h).
  void rewrite_config(Instant now);
  // Sends the final commands, which restore the changed settings where that is safe. Keep calling
  // on_reply() until left().
  void leave(Instant now);
  // Stops controlling Redis without restoring its settings or closing the tap. left() becomes true
  // once all replies have arrived.
  void release();
  bool left() const { return left_; }

  Instant next_wakeup() const;
  [[nodiscard]] PilotOutbox take_outbox();
  const LocalRedis& facts() const { return facts_; }
  RedisNumbers numbers() const;
  // Returns the settings that the pilot may change, each with the first value that was read.
  const std::map<std::string, std::string>& found() const { return first_values_; }
  // Returns Redis's last reply to INFO, which is outdated unless facts().alive.
  const InfoFields& last_info() const { return known_.info; }
  // Whether Redis is a replica that is known to be close to its primary's offset.
  bool abreast(Instant now) const;
  // Returns how many full copies Redis has begun without catching up, or 0 if they are too few to
  // suggest a loop.
  unsigned repeated_copies() const;
  // Returns why the pilot cannot control Redis (an ACL, a renamed command, a protected setting),
  // with advice. Empty if there is no trouble.
  const RedisTrouble& trouble() const { return trouble_; }
  // See DialWatch::missed_port().
  std::uint16_t missed_port(Instant now) const { return process_.dials.missed_port(now); }

 private:
  // The two values that the pilot gives min-replicas-to-write. kFencedCount demands more replicas
  // than there will ever be, and so blocks writes. kLeadingCount is for the primary. The tap and
  // all replicas connect through this azimuth, so the primary stops taking writes if azimuth dies.
  static constexpr std::int64_t kFencedCount = 999999;
  static constexpr std::int64_t kLeadingCount = 1;
  static constexpr const char* kFenceName = "min-replicas-to-write";
  static constexpr const char* kLagName = "min-replicas-max-lag";
  static constexpr const char* kBacklogName = "repl-backlog-size";
  static constexpr const char* kForkDelayName = "repl-diskless-sync-delay";
  static constexpr Duration kCopyPauseMax = seconds(900);
  static constexpr const char* kTapName = "PSYNC";  // the tap's key in `refusals_`
  static constexpr const char* kReleaseName = "its version";

  enum class Phase : std::uint8_t { kWaitToConnect, kConnecting, kOpen };
  enum class Question : std::uint8_t {
    kInfo,
    kRole,
    kSetting,  // CONFIG GET `name`; the reply for kFenceName ends a round
    kChange,   // CONFIG SET `name`, for the fence or a change from `settings_`
    kCommand,  // REPLICAOF, or restoring a setting; `name` appears in messages
    kTry,      // a command whose failure is ignored
    kRewrite,  // CONFIG REWRITE, or the CONFIG GET `name` before it
    kLimit,    // CONFIG GET of the limit for replicas, before a change
    kCheckpoint,
    kLastCheckpoint,
    kFormat,
  };
  struct Asked {
    Question question;
    std::string name = {};
    std::string text = {};     // logged if the command succeeds
    std::uint64_t orders = 0;  // for kInfo, the value of `orders_` when INFO was sent
    Instant when{};
  };
  struct Refusal {
    RedisTrouble trouble;  // empty for a temporary error, such as LOADING
    Instant retry_at;
  };
  struct AttachedTap {
    Instant since;
    std::string replid;
    std::uint64_t offset;
  };
  // The first stage of an order that needs a handshake with the stand-in. Redis is fenced and
  // follows the stand-in, no tunnel is open, and the order does not count as carried out.
  struct StandIn {
    std::uint16_t port = 0;  // 0 until it is open
  };
  // Redis's replication id and offset when it began to load a full copy.
  struct BeforeCopy {
    std::string replid;
    std::int64_t offset;
  };

  // The state of one connection. It is replaced when the connection ends.
  struct Connection {
    std::deque<Asked> asked;
    Instant poll_at{};   // when to begin the next round, if no reply is outstanding
    Instant progress{};  // when the last reply came, or a command was sent on the idle connection
    Instant settings_asked{};
    std::optional<std::int64_t> fence_sent;  // the last min-replicas-to-write that was sent
    std::uint64_t round_orders = 0;  // the value of `orders_` when this round's INFO was sent
    Instant link_up_since = kNever;
    CheckpointReader checkpoints;
    bool checkpoints_asked = false;  // the checkpoints were requested just before this round
    bool info_read = false, role_read = false;  // INFO and ROLE have succeeded in this round
    bool nudged = false;                        // REPLCONF GETACK, which has no reply, was sent
    // The order kLead has been carried out, and neither the order nor Redis's role has changed
    // since.
    bool lead_done = false;
    // When the pilot's very first connection opened. It is kNever on any later connection, and once
    // Redis has answered or has been busy for too long.
    Instant unseen_since = kNever;
  };
  // Redis's state, according to the replies on one connection. It is replaced only when the next
  // connection opens, since wants_tap() and numbers() need it in between.
  struct Known : RedisState {
    InfoFields info;  // the last INFO, for what RedisState does not hold
    std::optional<std::int64_t> min_replicas, max_lag;
    // Redis's default is assumed until the first reading.
    std::optional<ReplicaLimit> replica_limit = ReplicaLimit{};
  };
  // The state of one Redis process. It is replaced when INFO shows another run id.
  struct Process {
    // The tap's socket may outlive the process, because a forked child can hold it. The tap's
    // offset must not count for the next process, which may have loaded an older snapshot. For a
    // new process wants_tap() is false until the round ends, so the owner closes that socket.
    std::optional<AttachedTap> tap = {};
    // Set if Redis began to load a full copy, and is not known to have finished.
    std::optional<BeforeCopy> unfinished_copy = {};
    unsigned copies_begun = 0;  // the full copies since Redis last kept up with its primary
    // Redis has been sent a whole copy that it has yet to load, and its source is still connected.
    bool copy_delivered = false;
    bool has_served = false;    // Redis has answered with its data loaded
    bool appends = false;       // Redis appends to an AOF that holds all of its data
    bool fence_moved = false;   // azimuth has changed min-replicas-to-write
    bool told_unsaved = false;  // redis_keeps_nothing was logged
    DialWatch dials = {};
  };

  // redis_pilot.cpp
  void hang_up(Instant now, std::string_view reason, std::uint64_t random);
  void on_stuck(Instant now, std::string reason);
  void watch_first_silence(Instant now);
  void end_first_silence();
  void send(Instant now, std::vector<std::string> words, Asked question);
  void send_setting(Instant now, Question question, const std::string& name, std::string value,
                    std::string text = {});
  void ask_round(Instant now, bool with_settings);
  void nudge(Instant now);
  void recount(Instant now);
  void end_script(Instant now);
  void answer(Instant now, const Asked& question, const RedisReply& reply);
  void answer_info(const RedisReply& reply);
  void need_plain_stream(Instant now);
  void answer_setting(std::string_view name, const RedisReply& reply);
  void finish_round(Instant now);
  void update_facts(Instant now);
  void notice_foreign_replicaof();
  void notice_dropped_tap();
  void size_backlog(Instant now);
  bool knows_memory() const { return known_.info.has("total_system_memory"); }
  void ask_replica_limit(Instant now, Question question);
  void read_replica_limit(const RedisReply& reply);
  std::optional<ReplicaLimit> due_replica_limit() const;
  void change_replica_limit(Instant now);
  void watch_copies(Instant now);
  std::uint16_t unconnected_port() const;
  void watch_dials(Instant now);
  void tell_missed(std::uint16_t port);
  bool excuses_silence(Instant now);
  bool follows_steadily(Instant now) const;
  bool is_behind() const;  // false if the primary's offset is unknown
  void refused(Instant now, const std::string& what, std::string_view error);
  void accepted(Instant now, const std::string& what);
  void tell_trouble(Instant now);
  void tell_persistence();
  std::string disk_trouble() const;
  bool forgets_offset() const;
  bool persists() const { return forgets_offset() || saves_.value_or(false); }
  bool awaits_checkpoints(Instant now);
  bool may_have_copied_unseen() const;
  void watch_aof(LocalRedis& next);
  void watch_divergence(Instant now, LocalRedis& next);
  bool parked() const;
  bool is_aof_due() const;
  bool awaits_aof() const;
  bool prepares_aof() const;
  void emit(std::string name, std::string text, LogLevel level = LogLevel::kInfo);
  template <class T>
  void set_fact(T& fact, const T& value) {
    out_.facts_changed |= std::exchange(fact, value) != value;
  }
  bool is_order_done() const {
    return facts_.done == order_.kind && facts_.done_epoch == order_.epoch;
  }
  Duration primary_silence_max() const;
  Duration silence_max() const;
  Duration give_up_after() const;
  Duration poll_interval(Instant now) const;
  // Returns false once INFO has shown a server release that azimuth does not support.
  bool is_supported() const { return !refusals_.contains(kReleaseName); }
  bool pending_refusal(Instant now, const std::string& what) const;

  // The following methods are in redis_pilot_orders.cpp. Call on_news() when the order, the tap or
  // the tunnel has changed.
  void on_news(Instant now);
  // Returns the order's kind, or kFence if the order must not be carried out. For example, a Redis
  // that has restarted since its election must not lead. During `stand_in_`, kLead becomes kFollow.
  OrderKind effective() const;
  // Returns the port on 127.0.0.1 that Redis should replicate from, or 0 if it is not open yet.
  std::uint16_t source_port() const;
  void decide(Instant now);
  bool hold_fence(Instant now);
  bool hold_settings(Instant now);
  void send_rewrite(Instant now, const RedisReply& limit_reply);
  bool follow(Instant now);
  bool copy_anew(Instant now);
  bool promote(Instant now);
  void set_fence(Instant now, std::int64_t count);
  std::int64_t wanted_fence() const;
  bool spares() const;
  void recall_found();
  bool counts_tap() const;
  bool may_attach_tap() const;
  bool fenced() const;
  bool dials_source() const;
  bool leads() const;
  void judge_done(LocalRedis& now_known) const;
  bool wants_tap() const;

  PilotSettings settings_;
  std::map<std::string, std::string> first_values_;
  BacklogSizer backlog_;
  std::uint64_t usable_bytes_ = 0;
  WriteRate writes_;
  std::int64_t last_round_offset_ = -1;
  FormatReader format_;
  bool expects_aof_ = false;
  bool wants_fork_delay_ = false;
  bool is_only_member_ = false;
  // This field and the next two hold the arguments of the last on_primary().
  std::string primary_replid_;
  std::uint64_t primary_offset_ = 0;
  CopyNeeds primary_needs_;
  Divergence divergence_;
  // The back-off between the full copies that the pilot forces on a Redis that has failed to apply
  // a write (has diverged). There is a pause even before the first copy, which gives gossip time to
  // update `primary_needs_`.
  Backoff copy_pauses_{seconds(4), kCopyPauseMax};
  Instant copy_at_{};  // when a diverged Redis may take its next full copy
  PilotOutbox out_;
  LocalRedis facts_;
  RedisTrouble trouble_;
  std::map<std::string, Instant> told_troubles_;  // when each text was last logged
  std::optional<Duration> fixed_silence_ = milliseconds(1000);
  bool stands_still_ = false;
  // When the next round of polling was due. Only a successful round updates this time.
  Instant round_due_{};
  Instant was_busy_until_{};
  unsigned own_stalls_ = 0;  // how often this primary was given up as busy, while `was_busy` lasts
  unsigned stalled_members_ = 0;

  Phase phase_ = Phase::kWaitToConnect;
  Instant wakeup_;  // the deadline in kWaitToConnect and kConnecting
  Backoff backoff_;
  Connection connection_;
  Known known_;
  Process process_;

  // These settings keep their values until CONFIG GET succeeds again, even if Redis restarts.
  std::optional<std::int64_t> priority_, databases_;
  std::optional<bool> saves_;   // whether Redis has save points
  bool stops_unsaved_ = false;  // stop-writes-on-bgsave-error is yes
  bool fsyncs_always_ = false;
  bool pauses_fsync_ = false;  // no-appendfsync-on-rewrite

  Instant round_asked_{};  // when the last successful INFO was sent
  Instant unserved_at_{};  // the time of the last poll that began without Process::has_served
  bool told_down_ = false;
  std::map<std::string, Refusal> refusals_;  // keyed by the refused command or setting

  // The operator's own min-replicas-to-write. This field tracks Redis's value until azimuth first
  // changes the setting.
  std::optional<std::int64_t> found_fence_;
  // True if the pilot fenced a Redis that seemed empty, because the order no longer had `spare`
  // set. That fence may be lifted if Redis turns out to have data. Any order but kFence resets the
  // flag.
  bool fenced_as_empty_ = false;
  bool recalled_ = false;

  RedisOrder order_;
  std::uint64_t orders_ = 0;    // counts the orders given so far
  std::uint64_t answered_ = 0;  // the value of `orders_` when the last complete round began
  // The epoch to lead, and the only Redis process that may lead it. A restarted Redis is not the
  // one that the voters chose.
  std::uint64_t lead_epoch_ = 0;
  std::string lead_run_id_;
  Instant eager_until_{};
  TunnelPort tunnel_;
  std::optional<StandIn> stand_in_;

  bool leaving_ = false, left_ = false, released_ = false;
  Instant leave_until_ = kNever;
};

}  // namespace azimuth
