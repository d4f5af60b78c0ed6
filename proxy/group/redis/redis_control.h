// Carries out the decisions of RedisPilot, the state machine that manages the local Redis.
// RedisControl uses one connection for commands, and one for the replication stream (tap.h).
//
// Owned by the control thread, and never blocks. Commands and replies keep their order, and a
// reply's size is limited. When a connection is lost, its unanswered commands are dropped, and the
// pilot sends them again. Other components also change this Redis, over their own connections:
// ConfigKeeper, Supervision, CheckpointWriter, TimeMarks, merges, restores, takeovers and `azimuth
// leave`.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <random>
#include <string>
#include <string_view>

#include "conf/settings.h"
#include "health/redis/process_pulse.h"
#include "health/redis/redis_pilot.h"
#include "proxy/group/redis/redis_client.h"
#include "proxy/group/redis/tap.h"

namespace azimuth {

class RedisControl {
 public:
  struct Hooks {
    // pilot().facts() have changed, or the tap is lost. `only_offset`: Redis has merely applied
    // more of its stream.
    std::function<void(bool only_offset)> on_facts;
    // In front of what Redis says: the process may have been stopped meanwhile, and its timers come
    // behind its sockets. An order that is over must be taken back first.
    std::function<void()> on_woken;
    // For the log.
    std::function<void(const Event&)> on_event;
    // Open the tunnel port of this epoch and cut every other; 0: cut all. Answered by
    // on_tunnel_port(), as soon as it listens.
    std::function<void(std::uint64_t epoch)> on_want_tunnel;
    // What the local Redis has applied of its lineage; after each bite of
    // the stream.
    std::function<void(std::string_view replid, std::uint64_t offset, std::string_view bytes)>
        on_applied;
    // The dead man's switch, asked before each ACK of the tap: a leader says whether its lease
    // holds, anybody else yes.
    std::function<bool()> may_ack;
    // In front of commands to Redis: the last moment to save pilot().found().
    std::function<void()> before_commands;
    // Optional. Called when a client has bypassed azimuth and sent REPLICAOF to Redis.
    std::function<void(const std::string& warning)> on_repointed = {};
  };

  // `announce_*`: how this node's replica is listed by the primary.
  RedisControl(uv_loop_t* loop, const RedisSettings& settings, std::string announce_host,
               std::uint16_t announce_port, Hooks hooks);

  // How long a busy Redis may leave a question without an answer. (One that is seen to stand still
  // is given up sooner.)
  void set_silence(Duration most) {
    silence_ = most;
    pilot_.set_silence(most);
  }
  void start(const TlsContexts& tls);
  void set_order(const RedisOrder& order);
  void on_tunnel_port(const TunnelPort& port);
  // After a reload. A new login is for the next connection; that is now where the old one is of no
  // use.
  void set_settings(const RedisSettings& settings);
  // Redis logs in at its primary with this login, until set_settings() brings a new one.
  void set_replica_login(const RedisSettings& login) {
    pilot_.set_login(login.username, login.password);
  }
  // Redis accepts the login now. A connection on which it was refused is made anew.
  void on_login_works();
  // Runs CONFIG REWRITE with the fence up. `done` gets Redis's error, or an empty text.
  void rewrite_config(std::function<void(const std::string& error)> done);
  // Asks Redis for its offset as a primary, on the pilot's connection; one question at a time.
  // `take` is called once, perhaps at once; with nothing if Redis is away or is no primary.
  using TakeOffset = std::function<void(std::optional<std::uint64_t> offset)>;
  void ask_offset(TakeOffset take);
  // Puts back what was changed; pilot().left() says when that is done (at most a second or so).
  void leave();
  // Stops controlling Redis, and leaves it as it is. The tap stays until close(). Idempotent.
  void release();
  // Idempotent.
  void close();

  const RedisPilot& pilot() const { return pilot_; }
  RedisPilot& pilot() { return pilot_; }  // only for what leaves its outbox empty
  const RedisSettings& settings() const { return settings_; }
  // Connects `client` to the Redis that this object controls.
  void dial(RedisClient& client) const { client.dial(client_.address(), tls_); }
  // Returns a function that opens another socket to the same Redis, on any thread.
  std::function<int(RedisSocket&)> opener() const {
    return [address = client_.address(), tls = tls_](RedisSocket& socket) {
      return socket.open(address, tls);
    };
  }
  bool tap_attached() const { return tap_.attached(); }
  // See Tap::allow_batches() and Tap::catch_up().
  void allow_tap_batches(bool allowed) { tap_.allow_batches(allowed); }
  void catch_up() { tap_.catch_up(); }
  bool tap_batching() const { return tap_.batching(); }

 private:
  RedisClient::Hooks client_hooks();
  Tap::Hooks tap_hooks();
  void on_timer();
  // Does what the pilot wants, until it wants nothing more.
  void carry_out(bool only_offset = false);
  void look_at_process();
  void on_open();
  void before_bytes();
  void on_reply(const ParsedReply& reply);
  void lost(std::string_view reason);
  void drop_connection();

  RedisSettings settings_;
  Hooks hooks_;
  RedisPilot pilot_;
  std::mt19937_64 random_;
  bool running_ = false;
  bool carrying_out_ = false;
  bool again_ = false;  // something has come in the middle of it

  RedisClient client_;
  TlsTarget tls_;
  Tap tap_;
  std::string tap_replid_;
  bool tap_lost_ = false;  // and on_facts has not said so
  std::uint64_t wanted_tunnel_ = 0;
  std::size_t before_offset_ = 0;  // the pilot's replies in front of the one for `take_offset_`
  TakeOffset take_offset_;
  std::function<void(const std::string& error)> on_rewritten_;

  // Redis's process id, from INFO. The value is 0 if /proc does not show the process, for example
  // when Redis runs in another container.
  std::uint64_t process_id_ = 0;
  ProcessPulse pulse_;
  Duration silence_ = seconds(1);
  Instant look_at_ = kNever;  // when its process is looked at, unless it has answered by then
  bool stands_still_ = false;
};

}  // namespace azimuth
