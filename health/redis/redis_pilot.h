// Drives the local redis-server into the state that an order asks for, by commands, and reports
// what it is. It does nothing itself: the owner sends the commands of the outbox over one
// connection, in order, and hands each reply back; it opens and closes the tap and this epoch's
// tunnel port as asked.
//
// Invariants: a write fence is set before anything that could make the Redis a writable primary by
// accident, and lifted last (I2), except that one which is spared refuses no write (I13); REPLICAOF
// names nothing but this node's own tunnel (I5); whatever is not known to be so is asked for again.
// Every setting that is changed is remembered with its former value. Pure; owned by the control
// thread. Sources: replication.c of Redis 7.0; the facts are listed in README.md.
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
#include "health/redis/local_redis.h"
#include "health/redis/redis_pilot_settings.h"
#include "health/redis/redis_state.h"
#include "session/info_fields.h"

namespace azimuth {

// Where this node's own Redis finds its tunnel; the owner has opened the port.
struct TunnelPort {
  std::uint64_t epoch = 0;
  std::uint16_t port = 0;  // on 127.0.0.1
};

struct PilotOutbox {
  bool connect = false;  // (after a loss, backed off)
  bool close = false;
  std::vector<std::vector<std::string>> commands;
  // The tap: a replication connection that shows what the Redis applies, and keeps a primary's
  // offset counting (REDIS: no backlog without a replica). Level, not edge.
  bool want_tap = false;
  bool close_tap = false;  // Redis has dropped it, although its socket has not ended
  // The tunnel that the Redis is to replicate through. Epoch 0: none, cut what there is.
  std::uint64_t want_tunnel_epoch = 0;
  std::vector<Event> events;
  bool facts_changed = false;
  // The end of rewrite_config(): Redis's error, or an empty text.
  std::optional<std::string> rewritten;
  // A warning for the operator, set when a client other than azimuth has sent REPLICAOF to Redis.
  std::optional<std::string> repointed;
};

// What its Redis has measured, as it was last asked: for people, and for what is shown of syncs.
struct RedisNumbers {
  std::uint64_t backlog_bytes = 0;  // repl-backlog-size; 0: not known
  std::uint64_t backlog_wanted = 0;
  std::uint64_t backlog_first = 0, backlog_held = 0;  // its first byte's offset, its length
  double write_bytes_per_s = 0;
  double saved_share = 0;           // 0 to 1: of the snapshot that is being written, or copied
  std::uint64_t dataset_bytes = 0;  // in memory
};

// The pilot polls Redis in rounds. A round reads INFO, ROLE and the settings that block writes. A
// command that changes Redis is sent only when no reply is outstanding, and the next round checks
// its effect. Only the command that blocks writes (the fence) is sent without waiting.
class RedisPilot {
 public:
  RedisPilot(std::string announce_host, std::uint16_t announce_port, Instant now);

  // What a replica says to a primary that wants a login; all members have the same. Before the
  // first connection, or before one that is made anew.
  void set_login(std::string username, std::string password);
  // Whether the tunnel port speaks TLS. Unless this is called, tls-replication is left alone.
  void set_tls_replication(bool tls);
  // So long a Redis whose connection stands may be silent before it counts as dead.
  // `stands_still`: its process is known not to run, so it is not called busy.
  void set_silence(Duration most, bool stands_still = false) {
    silence_max_ = most;
    stands_still_ = stands_still;
  }
  void set_backlog(const BacklogRules& rules);
  // See BacklogSizer::stretch().
  void stretch_backlog(bool wanted) { backlog_.stretch(wanted); }
  // A parked Redis (parked.h) will have its AOF switched on.
  void expect_aof() { expects_aof_ = true; }
  // The owner saves Divergence::to_save(), and restores it before the first connection.
  void set_divergence(std::string_view saved) { divergence_ = Divergence(saved); }
  const std::string& divergence() const { return divergence_.to_save(); }
  // What found() has returned to earlier processes; before the first connection.
  void set_found(std::map<std::string, std::string> saved) { first_values_ = std::move(saved); }

  void set_order(Instant now, const RedisOrder& order);
  void on_connected(Instant now);  // and logged in
  void on_disconnected(Instant now, std::string_view reason, std::uint64_t random);
  void on_reply(Instant now, const RedisReply& reply);
  // How many replies it waits for. Not each of its commands has one.
  std::size_t unanswered() const { return asked_.size(); }
  void on_tunnel_port(Instant now, const TunnelPort& port);  // it is open
  // The tap is attached, to the stream of this lineage (it has the same one until it ends); or has
  // ended.
  void on_tap(Instant now, bool attached, std::string_view replid = {});
  // Redis refuses the tap, and will go on to; empty: not any more.
  void on_tap_trouble(Instant now, std::string_view reason);
  // How far the epoch's primary is, of that lineage, as the group has heard lately: what a replica
  // gets while it is behind is no measure of what is written. A diverged Redis takes a full copy
  // only if it has what `needs` asks for.
  void on_primary(std::string_view replid, std::uint64_t offset, const CopyNeeds& needs = {});
  // The tap has seen this much of its lineage applied; more exact and earlier than asking.
  void on_applied(Instant now, std::uint64_t offset);
  void on_tick(Instant now, std::uint64_t random);
  // Runs CONFIG REWRITE so that the file has the fence, also while Redis takes writes.
  void rewrite_config(Instant now);
  // Puts back what was changed, as far as that is safe (the last commands; on_reply as before).
  void leave(Instant now);
  // Changes nothing any more, and puts nothing back; the tap stays. left() once all is answered.
  void release();
  bool left() const { return left_; }

  Instant next_wakeup() const;
  [[nodiscard]] PilotOutbox take_outbox();
  const LocalRedis& facts() const { return facts_; }
  RedisNumbers numbers() const;
  // The settings that it may change, each with the first value that it has read.
  const std::map<std::string, std::string>& found() const { return first_values_; }
  // A replica that is known to be about as far as its primary.
  bool abreast(Instant now) const;
  // Why it cannot be driven (an ACL, a renamed command, a protected setting), with what to do;
  // empty while it can.
  const std::string& trouble() const { return trouble_; }

 private:
  // More replicas than there will ever be: min-replicas-to-write as a fence. While it leads, one:
  // the tap, or a replica through its tunnel, and both come by this azimuth (the dead man's
  // switch).
  static constexpr std::int64_t kFencedCount = 999999;
  static constexpr std::int64_t kLeadingCount = 1;
  static constexpr const char* kFenceName = "min-replicas-to-write";
  static constexpr const char* kLagName = "min-replicas-max-lag";
  static constexpr const char* kBacklogName = "repl-backlog-size";
  static constexpr Duration kCopyPauseMax = seconds(900);
  static constexpr const char* kTapName = "PSYNC";  // of what the tap is refused
  static constexpr const char* kReleaseName = "its version";

  enum class Phase : std::uint8_t { kWaitToConnect, kConnecting, kOpen };
  enum class Question : std::uint8_t {
    kInfo,
    kRole,
    kSetting,  // CONFIG GET `name`; that of the fence ends a round
    kChange,   // CONFIG SET `name`: the fence, or what the settings wanted
    kCommand,  // REPLICAOF, or a setting given back: `name` for people
    kTry,      // what may be refused
    kRewrite,  // CONFIG REWRITE
    kCheckpoint,
  };
  struct Asked {
    Question question;
    std::string name = {};
    std::string text = {};     // for the event that tells of its success
    std::uint64_t orders = 0;  // kInfo: those given before it was asked
    Instant when{};
  };
  struct Refusal {
    std::string text;  // empty: one that passes by itself
    Instant retry_at;
  };

  // redis_pilot.cpp
  void hang_up(Instant now, std::string_view reason, std::uint64_t random);
  void on_stuck(Instant now, std::string reason);
  void send(Instant now, std::vector<std::string> words, Asked question);
  void send_setting(Instant now, Question question, const std::string& name, std::string value,
                    std::string text = {});
  void ask_round(Instant now, bool with_settings);
  void nudge(Instant now);
  void recount(Instant now);
  void end_script(Instant now);
  void answer(Instant now, const Asked& question, const RedisReply& reply);
  void answer_info(const RedisReply& reply);
  void answer_setting(std::string_view name, const RedisReply& reply);
  void finish_round(Instant now);
  void update_facts(Instant now);
  void notice_other_hands();
  void notice_dropped_tap();
  void size_backlog(Instant now);
  bool follows_steadily(Instant now) const;
  bool is_behind() const;  // as far as it is known
  void refused(Instant now, const std::string& what, std::string_view error);
  void accepted(Instant now, const std::string& what);
  void tell_trouble(Instant now);
  void tell_persistence();
  std::string disk_trouble() const;
  bool needs_checkpoints() const;
  bool awaits_checkpoints(Instant now);
  bool may_have_copied_unseen() const;
  void watch_aof(LocalRedis& next);
  void watch_divergence(Instant now, LocalRedis& next);
  bool parked() const;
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
  Duration give_up_after() const;
  Duration poll_interval(Instant now) const;
  // It is a server that azimuth works with, as far as it is known.
  bool is_supported() const { return !refusals_.contains(kReleaseName); }
  bool pending_refusal(Instant now, const std::string& what) const;

  // redis_pilot_orders.cpp
  // Something has changed that the order depends on.
  void on_news(Instant now);
  // The order as far as it may be carried out on this very process.
  OrderKind effective() const;
  void decide(Instant now);
  bool hold_fence(Instant now);
  bool hold_settings(Instant now);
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
  bool dials_tunnel() const;
  bool leads() const;
  void judge_done(LocalRedis& now_known) const;
  bool wants_tap() const;

  PilotSettings settings_;
  std::map<std::string, std::string> first_values_;
  BacklogSizer backlog_;
  WriteRate writes_;
  CheckpointReader checkpoints_;
  bool checkpoints_asked_ = false;  // in front of this round
  std::int64_t last_round_offset_ = -1;
  bool expects_aof_ = false;
  std::string primary_replid_;  // of whom the group has heard, and how far that is
  std::uint64_t primary_offset_ = 0;
  CopyNeeds primary_needs_;
  Divergence divergence_;
  // The first pause lets gossip bring the primary's present needs.
  Backoff copy_pauses_{seconds(4), kCopyPauseMax};
  Instant copy_at_{};  // of a Redis that has diverged
  PilotOutbox out_;
  LocalRedis facts_;
  std::string trouble_;
  std::map<std::string, Instant> told_troubles_;  // when
  Duration silence_max_ = milliseconds(1000);
  bool stands_still_ = false;
  Instant round_due_{};  // when the round after the last whole one was to be asked
  Instant was_busy_until_{};

  Phase phase_ = Phase::kWaitToConnect;
  Instant wakeup_;      // of kWaitToConnect and kConnecting
  Instant poll_at_{};   // of kOpen with nothing outstanding
  Instant progress_{};  // the last reply, or the question that ended a silence
  Backoff backoff_;
  std::deque<Asked> asked_;
  bool nudged_ = false;  // a command without a reply was sent on this connection
  Instant settings_asked_{};

  // What the answers of this connection have said.
  RedisState known_;
  InfoFields extras_;  // the last INFO, for what RedisState does not hold
  std::optional<std::int64_t> min_replicas_, max_lag_;
  std::optional<std::int64_t> priority_, databases_;
  std::optional<bool> saves_;                   // snapshots, by itself
  bool stops_unsaved_ = false;                  // takes no writes once a snapshot has failed
  bool fsyncs_always_ = false;
  bool appends_ = false;                        // to an AOF that holds all of its data
  std::string told_unsaved_;                    // the process that was told to keep nothing
  bool info_read_ = false, role_read_ = false;  // in this round
  std::uint64_t round_orders_ = 0;              // given before it was asked
  Instant round_asked_{};                       // the last one that was answered
  bool told_down_ = false;
  std::map<std::string, Refusal> refusals_;  // by what was refused
  std::optional<std::int64_t> fence_sent_;   // the last value sent on this connection

  // min-replicas-to-write as the operator has it: read until azimuth first sets another value.
  std::optional<std::int64_t> found_fence_;
  bool fence_moved_ = false;
  bool fenced_as_empty_ = false;  // it was spared until then, and has not followed or led since
  bool recalled_ = false;

  RedisOrder order_;
  std::uint64_t orders_ = 0;    // given so far
  std::uint64_t answered_ = 0;  // of them, those that what is known was measured after
  // The process that was meant to lead the epoch, for ever: a Redis that has restarted since is
  // none that a voter has chosen.
  std::uint64_t lead_epoch_ = 0;
  std::string lead_run_id_;
  Instant eager_until_{};
  bool lead_done_ = false;  // since the connection, the order and the role are what they are
  Instant link_up_since_ = kNever;
  bool has_served_ = false;    // this process has answered with its data set loaded
  Instant unserved_at_{};      // the last round before that, or the first that showed it
  bool copy_broken_ = false;   // a copy was being loaded, and is not known to have ended well
  std::string copied_replid_;  // ... whose history was there before, and how far
  std::int64_t copied_offset_ = -1;

  TunnelPort tunnel_;
  bool tap_attached_ = false;
  Instant tap_since_{};
  std::string tap_replid_;
  std::uint64_t tap_offset_ = 0;

  bool leaving_ = false, left_ = false, released_ = false;
  Instant leave_until_ = kNever;
};

}  // namespace azimuth
