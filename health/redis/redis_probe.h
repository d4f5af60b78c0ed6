// Watches one redis-server over one connection. The probe decides when to connect, poll and give
// up, and reports changes as events. It does no I/O: the owner carries out take_outbox(), and
// reports back through the on_ methods.
//
//              connect ok              all replies in
//   kDown ----------------> kAsking ------------------> kUp
//     ^ \__ retry, backed off  |  ^________interval_______|
//     |                        | no reply for kProbeStuckAfter
//     |   kProbeGiveUpAfter    v
//     +--------------------- kStuck ---- all replies in ---> kUp
//   a lost or refused connection leads to kDown from everywhere.
//
// Invariants: at most one round of commands is in flight. Each change of status gives exactly one
// event, with its reason. A refused or lost connection is reported at once (but see on_closed).
// Silence is reported only after a timeout, because a healthy Redis is silent during a slow
// command. An error reply counts as an answer. Pure; owned by one thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "health/base/backoff.h"
#include "health/base/beat.h"
#include "health/redis/redis_state.h"

namespace azimuth {

enum class RedisStatus : uint8_t { kDown, kStuck, kUp };
std::string_view to_string(RedisStatus status);

enum class RedisEventKind : uint8_t {
  kUp,              // Redis answers, for the first time or again
  kDown,            // there is no connection to Redis
  kStuck,           // Redis is connected, but does not answer
  kRestarted,       // Redis's run_id has changed
  kLoading,         // Redis is loading its data set and serves nothing
  kLoaded,          // Redis has finished loading
  kRoleChanged,     // a master has become a replica, or the reverse
  kLineageChanged,  // Redis's replication id has changed
  kRefused,         // Redis answers the probe with errors
  kAccepted,        // Redis accepts the probe's commands again
  kWritesFail,      // Redis refuses writes for lack of memory or disk space
  kWritesPass,      // Redis accepts writes again
};
std::string_view to_string(RedisEventKind kind);

struct RedisEvent {
  RedisEventKind kind;
  std::string reason;  // a phrase for the log
};

// The commands of one round, to be sent in one write and in this order. Each INFO names one
// section, because Redis 6 accepts no more.
inline const std::vector<std::vector<std::string>> kProbeCommands = {
    {"INFO", "server"}, {"INFO", "replication"}, {"INFO", "persistence"}, {"INFO", "memory"},
    {"ROLE"},
};

struct ProbeOutbox {
  // Drop the connection, before acting on the other fields. The owner need not call
  // on_disconnected() for this.
  bool close = false;
  bool connect = false;  // open a new connection, and log in
  bool ask = false;      // send kProbeCommands
  bool ping = false;     // send PING, as the last command of this round
  std::vector<RedisEvent> events;
};

class RedisProbe {
 public:
  explicit RedisProbe(Duration connect_timeout = seconds(2)) : connect_timeout_(connect_timeout) {}

  // Accepts any reply to ROLE except a Sentinel's. This suits standalone mode, where no decision
  // depends on the role, and the server may be another product that speaks Redis's protocol.
  void accept_any_role() { accepts_any_role_ = true; }

  // Call at next_wakeup(). `random` is any 64 random bits, for the jitter of the next reconnect.
  void on_tick(Instant now, uint64_t random);
  // Moves next_wakeup() towards the beats, between two rounds (health/base/beat.h).
  void on_beat(Instant now);
  void on_connected(Instant now);
  // Call when the connection was refused or lost. `reason` says why.
  void on_disconnected(Instant now, std::string_view reason, uint64_t random);
  // Like on_disconnected(), but the loss of a working connection is reported only if the reconnect
  // fails. Such a loss is often harmless: managed services close connections routinely, and a
  // change of the login also needs a new connection.
  void on_closed(Instant now, std::string_view reason, uint64_t random);
  // Takes the next reply. An unexpected or malformed reply closes the connection.
  void on_reply(Instant now, const RedisReply& reply, uint64_t random);

  // Returns when to call on_tick(). For a new probe that time is in the past, so that the probe
  // connects at once.
  Instant next_wakeup() const { return wakeup_; }
  [[nodiscard]] ProbeOutbox take_outbox();

  RedisStatus status() const { return status_; }
  bool reachable() const { return status_ == RedisStatus::kUp; }
  bool awaits_reply() const { return phase_ == Phase::kAsking; }
  // Whether Redis can serve commands.
  bool ready() const { return reachable() && !loading(); }
  bool loading() const {
    return (state_.loading && !state_.async_loading) || state_.refusal == RedisRefusal::kLoading;
  }
  const RedisState& state() const { return state_; }

 private:
  enum class Phase : uint8_t { kWaitToConnect, kConnecting, kWaitToAsk, kAsking };

  void ask(Instant now);
  bool take_answer(const RedisReply& reply);
  void finish_round(Instant now);
  void retry_later(Instant now, uint64_t random);
  void hang_up(Instant now, std::string_view reason, uint64_t random);
  void set_status(RedisStatus status, std::string reason);
  void compare_with_last_round();
  void emit(RedisEventKind kind, std::string reason);

  Duration connect_timeout_;
  bool accepts_any_role_ = false;
  Phase phase_ = Phase::kWaitToConnect;
  RedisStatus status_ = RedisStatus::kDown;
  // Whether any status event has been emitted yet. The first status is always reported, even if it
  // is kDown, the initial value of `status_`.
  bool told_ = false;
  Instant wakeup_{};
  Periodic rounds_;
  Instant asked_{};
  size_t answers_ = 0;
  RedisRefusal round_refusal_ = RedisRefusal::kNone;
  std::string round_error_;
  bool was_loading_ = false;
  bool has_worked_ = false;  // Redis has answered a whole round on this connection
  RedisState state_;
  RedisState last_;  // `state_` as it was after the last complete round
  Backoff backoff_;
  ProbeOutbox outbox_;
};

}  // namespace azimuth
