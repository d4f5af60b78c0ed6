// RedisWatch is the control thread's connection to the local Redis. It sends the health probes that
// RedisProbe schedules, and sends COMMAND once to each new Redis process. MovingRedis makes
// RedisWatch reconnect when Redis's host name points to a new address.
//
// Invariants: RedisWatch never blocks, never changes anything in Redis, and limits replies to
// kReplyBytesMax. A Redis that rejects our login still counts as alive. After each lost connection
// the host name is resolved again, and its addresses are tried in turn. Owned by the control
// thread.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <string_view>
#include <vector>

#include "conf/settings.h"
#include "health/operations/direct_clients.h"
#include "health/redis/redis_probe.h"
#include "proxy/base/event_loop.h"
#include "proxy/group/redis/redis_client.h"
#include "proxy/group/status/report.h"
#include "proxy/net/name_lookup.h"
#include "router/extra_commands.h"

namespace azimuth {

// Parses the reply to COMMAND. Skips malformed entries.
std::vector<BackendCommand> backend_commands(const ParsedReply& reply);

class RedisWatch {
 public:
  static constexpr size_t kReplyBytesMax = 16 * kMiB;

  struct Hooks {
    std::function<void(const RedisEvent&)> on_event;
    // Called after each completed probe, and whenever Redis's status changes.
    std::function<void()> on_news;
    std::function<void(std::shared_ptr<const ExtraCommands>)> on_commands;
    // Called when RedisWatch connects to Redis at a new address.
    std::function<void(const SocketAddress&)> on_address;
    // Receives the clients that connect to Redis directly, bypassing azimuth. If unset, CLIENT LIST
    // is not sent.
    std::function<void(DirectClients)> on_direct_clients;
    // Receives the replies to config::startup_questions(), which are read-only commands that show
    // how Redis was started. If this hook is unset, those commands are not sent.
    std::function<void(const std::vector<ParsedReply>&)> on_startup = {};
    // Called after each probe with the number of further connections that `maxclients` allows, or
    // UINT32_MAX if that is unknown.
    std::function<void(uint32_t)> on_free_connections = [](uint32_t) {};
  };

  // `address` is Redis's address as resolved at start-up, or empty if the lookup failed.
  RedisWatch(uv_loop_t* loop, const RedisSettings& settings, const SocketAddress& address,
             Hooks hooks, TlsTarget tls = {});

  void start();
  // Applies reloaded settings. New credentials are tried at once, on a new connection.
  void set_settings(const RedisSettings& settings);
  void on_beat();  // see health/base/beat.h
  // Disconnects and stops probing. Safe to call twice.
  void close();

  // Sends commands that change nothing, as RedisClient::ask() does. Requires answered().
  void ask(const RedisClient::Commands& commands, const RedisClient::TakeReply& take) {
    client_.ask(commands, take);
  }

  const RedisProbe& probe() const { return probe_; }
  void accept_any_role() { probe_.accept_any_role(); }
  // Whether Redis has answered a probe on the current connection. If not, probe() may be stale.
  bool answered() const { return answered_; }
  // Redis's memory and key statistics from the last probe, or nullopt if it reported none.
  const std::optional<RedisUsage>& usage() const { return usage_; }
  // The error with which Redis rejected azimuth's own login, or "" if there was none.
  const std::string& login_error() const { return client_.login_error(); }
  // Returns the number of milliseconds for which Redis's host has sent no TCP packet, neither on
  // the last connection nor in answer to attempts to reconnect. Returns 0 if the host answers or
  // its state is unknown. Call about once a second.
  uint64_t machine_silent_ms();
  // Call after deciding that Redis's host is dead. Disconnects, and resets machine_silent_ms().
  void give_up_machine(std::string_view reason);
  // A phrase that says why Redis is down or unsupported. Empty if all is well.
  const std::string& trouble() const { return trouble_.empty() ? unsupported_ : trouble_; }
  // Whether the last connection failed because azimuth does not accept Redis's certificate.
  bool is_untrusted() const { return client_.is_untrusted(); }

 private:
  Instant now() const { return {static_cast<int64_t>(uv_now(loop_))}; }
  void on_timer();
  // Runs the actions that RedisProbe has queued (connect, send, close) until none is left.
  void carry_out();
  RedisClient::Hooks client_hooks();
  void on_connected();
  void on_lost(std::string_view reason, int error);
  void on_probe_reply(const ParsedReply& reply);
  void on_commands_reply(const ParsedReply& reply);
  void on_usage_reply(const ParsedReply& reply);
  void ask_commands();
  void ask_clients();
  void lost(std::string_view reason);
  // Drops the connection so that a new one is made. Unlike lost(), this does not report Redis as
  // down, provided that the reconnect succeeds.
  void replace(std::string_view reason);
  void drop_connection();

  uv_loop_t* loop_;
  RedisSettings settings_;
  Hooks hooks_;
  RedisProbe probe_;
  std::optional<RedisUsage> usage_;
  std::string trouble_ = "it has not been asked yet";
  std::string unsupported_;  // why this server version is unsupported; empty if it is supported
  std::mt19937_64 random_;
  bool running_ = false;

  SocketAddress found_;           // where Redis last answered; the workers use this address
  int remote_fd_ = -1;            // the socket to a Redis on another host, or -1
  uint64_t silent_since_ms_ = 0;  // when Redis's host went silent at the TCP level, or 0
  const TlsTarget tls_;
  RedisClient client_;
  bool ever_heard_ = false;
  bool answered_ = false;
  bool commands_due_ = false;  // COMMAND has been sent, and not answered
  // The run_id of the Redis process to which COMMAND was last sent. Clearing this field causes
  // COMMAND to be sent again after the next probe.
  std::string commands_of_;
  std::string modules_;  // the Modules section of the last INFO
  std::vector<ParsedReply> startup_;
  Instant login_again_at_{}, list_clients_at_{};
};

// Follows a single Redis whose host name starts to resolve to a new address, as happens when a
// managed service fails over.
//
// The RedisWatch reconnects first. The workers' connections move only after a different Redis
// process has answered at the new address. So clients are never moved to a dead address, or to
// another address of the same Redis.
class MovingRedis {
 public:
  struct Hooks {
    std::function<const RedisWatch&()> watch;
    // Returns the address to which the RedisWatch last connected.
    std::function<SocketAddress()> watched;
    // Must make the RedisWatch resolve the name again and reconnect.
    std::function<void()> move_watch;
    // Must make the workers drop their connections to any address other than the RedisWatch's.
    std::function<void()> move_clients;
  };

  MovingRedis(uv_loop_t* loop, const Endpoint& name, Hooks hooks);

 private:
  void on_timer();

  const Hooks hooks_;
  WatchedName name_;
  uv_loop_t* loop_;
  Timer timer_;
  struct Server {
    SocketAddress address;
    std::string run_id;  // empty if the server does not report it
    bool was_primary = false;
    bool deposed = false;  // true if the server was a primary and is now a replica
  } served_;               // the server to which the workers are connected
  Instant watch_stays_until_{};
};

}  // namespace azimuth
