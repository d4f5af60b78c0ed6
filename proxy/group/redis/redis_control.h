// Carries out the decisions of RedisPilot (the "pilot"), the state machine that manages the local
// Redis. RedisControl uses one connection for commands, and one for the replication stream (the
// "tap", see tap.h).
//
// Owned by the control thread, and never blocks. Commands and replies keep their order, and a
// reply's size is limited. When a connection is lost, its unanswered commands are dropped, and the
// pilot sends them again. Other components also change this Redis, over their own connections:
// ConfigKeeper, Supervision, CheckpointWriter, ClockRecordFeed, merges, restores, takeovers and
// `azimuth leave`.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <random>
#include <string>
#include <string_view>

#include "conf/settings.h"
#include "health/leadership/resume_plan.h"
#include "health/redis/process_pulse.h"
#include "health/redis/redis_pilot.h"
#include "proxy/group/redis/redis_client.h"
#include "proxy/group/redis/stand_in.h"
#include "proxy/group/redis/tap.h"

namespace azimuth {

class RedisControl {
 public:
  struct Hooks {
    // Called when pilot().facts() have changed, or the tap has disconnected. `only_offset` means
    // that only the replication offset has advanced.
    std::function<void(bool only_offset)> on_facts;
    // Called before Redis's replies are handled, so that the owner can withdraw an expired order,
    // such as an order to lead whose lease has ended. A timer is not enough for that. After this
    // process has been suspended, socket events arrive before the overdue timers fire.
    std::function<void()> on_woken;
    // Called with each event that should be logged.
    std::function<void(const Event&)> on_event;
    // Asks the owner to open the tunnel port of `epoch`, and to close those of other epochs. A
    // tunnel port is the loopback port through which Redis replicates. An `epoch` of 0 closes all
    // these ports. The owner calls on_tunnel_port() once the port listens.
    std::function<void(std::uint64_t epoch)> on_want_tunnel;
    // Called after each chunk of the replication stream, with the offset that Redis has applied.
    std::function<void(std::string_view replid, std::uint64_t offset, std::string_view bytes)>
        on_applied;
    // Called before the tap sends REPLCONF ACK. Returning false skips that ACK. The primary's node
    // returns false once its lease has ended. Without ACKs, min-replicas-to-write makes Redis
    // refuse writes. Any other node returns true.
    std::function<bool()> may_ack;
    // Called before commands go to Redis. This is the last chance to save Redis's original
    // settings, pilot().found().
    std::function<void()> before_commands;
    // Optional. Called when a client has bypassed azimuth and sent REPLICAOF to Redis.
    std::function<void(const std::string& warning)> on_repointed = {};
    // See Tap::Hooks::may_batch.
    std::function<bool()> may_batch = [] { return true; };
    // Returns the fork table.
    std::function<std::span<const Fork>()> forks = [] { return std::span<const Fork>(); };
  };

  // The primary lists this node's replica under `announce_host` and `announce_port`.
  RedisControl(uv_loop_t* loop, const RedisSettings& settings, std::string announce_host,
               std::uint16_t announce_port, Hooks hooks);

  // Sets how long a busy Redis may take to reply before it counts as down. Without `most`, the
  // pilot chooses. A primary whose process is frozen counts as down sooner.
  void set_silence(std::optional<Duration> most) {
    silence_ = most;
    pilot_.set_silence(most);
  }
  void start(const TlsContexts& tls);
  void set_order(const RedisOrder& order);
  void on_tunnel_port(const TunnelPort& port);
  // Sends the poll and the tap's ACK before the loop sleeps, if they are due soon
  // (health/base/beat.h). Returns true if the poll is.
  bool on_beat(Instant now);
  // Call after a reload. A new login applies to the next connection. If the current connection does
  // not work, it is replaced at once.
  void set_settings(const RedisSettings& settings);
  // Sets the login with which Redis authenticates to its primary. It applies until set_settings()
  // brings a new login.
  void set_replica_login(const RedisSettings& login) {
    pilot_.set_login(login.username, login.password);
  }
  // Call when Redis accepts azimuth's login after having refused it. Reconnects if the login on the
  // current connection was refused.
  void on_login_works();
  // Runs CONFIG REWRITE while min-replicas-to-write blocks writes (the fence). `done` gets Redis's
  // error, or an empty text.
  void rewrite_config(std::function<void(const std::string& error)> done);
  // Asks the primary's Redis for its replication offset. Only one request may be open at a time.
  // `take` is called once, possibly inside this call. `take` gets nullopt if Redis is down or a
  // replica.
  using TakeOffset = std::function<void(std::optional<std::uint64_t> offset)>;
  void ask_offset(TakeOffset take);
  // Restores the Redis settings that azimuth has changed. pilot().left() becomes true when that is
  // done, within about a second.
  void leave();
  // Stops controlling Redis, and leaves it as it is. The tap (azimuth's replication connection)
  // stays open until close(). Idempotent.
  void release();
  // Closes both connections to Redis. It is safe to call this more than once.
  void close();

  const RedisPilot& pilot() const { return pilot_; }
  // Gives direct access to the pilot. Use it only for calls that produce no commands or events,
  // because nothing processes the pilot's outbox after such a call.
  RedisPilot& pilot() { return pilot_; }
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
  // The tap's batches. See Tap's allow_batches(), catch_up(), end_batch() and may_lag().
  void allow_tap_batches(bool allowed) { tap_.allow_batches(allowed); }
  void catch_up() { tap_.catch_up(); }
  void end_tap_batch() { tap_.end_batch(); }
  bool tap_may_lag() const { return tap_.may_lag(); }

 private:
  RedisClient::Hooks client_hooks();
  Tap::Hooks tap_hooks();
  void on_timer();
  void on_stand_in_port(std::uint16_t port);
  // Processes the pilot's outbox until it stays empty.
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
  bool again_ = false;  // carry_out() must run its loop once more

  RedisClient client_;
  TlsTarget tls_;
  Tap tap_;
  ResumePlanner resume_;
  StandInPrimary stand_in_;
  std::string tap_replid_;
  bool tap_lost_ = false;  // the tap has disconnected, and on_facts has not reported that yet
  std::uint64_t wanted_tunnel_ = 0;
  // How many replies to the pilot's commands will arrive before the reply to ask_offset()'s ROLE.
  std::size_t before_offset_ = 0;
  TakeOffset take_offset_;
  std::function<void(const std::string& error)> on_rewritten_;

  // Redis's process id, from INFO. The value is 0 if /proc does not show the process, for example
  // when Redis runs in another container.
  std::uint64_t process_id_ = 0;
  std::uint64_t last_process_id_ = 0;  // outlasts the connection
  ProcessPulse pulse_;
  std::optional<Duration> silence_ = seconds(1);
  Instant look_at_ = kNever;  // when to check Redis's process in /proc, unless Redis replies first
  bool stands_still_ = false;
};

}  // namespace azimuth
