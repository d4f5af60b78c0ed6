// The control thread's connection to the local Redis: it carries out what health's RedisProbe
// decides, and asks each new Redis once which commands it has. MovingRedis has it follow a name.
//
// Invariants: it never blocks; a reply is bounded (kReplyBytesMax); what it sends changes nothing
// in Redis. A Redis that wants a password that we do not have is alive all the same. A host name is
// looked up anew whenever the connection was lost, and its addresses are tried in turn.
// Owned by the control thread.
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

// COMMAND's reply as the list of commands that it is; entries that are none are passed over.
std::vector<BackendCommand> backend_commands(const ParsedReply& reply);

class RedisWatch {
 public:
  static constexpr size_t kReplyBytesMax = 16 * kMiB;

  struct Hooks {
    std::function<void(const RedisEvent&)> on_event;
    // After each round of answers, and whenever the status has changed.
    std::function<void()> on_news;
    std::function<void(std::shared_ptr<const ExtraCommands>)> on_commands;
    // Redis answers at another address than it did.
    std::function<void(const SocketAddress&)> on_address;
    // Who is connected past azimuth. Without this hook Redis is not asked.
    std::function<void(DirectClients)> on_direct_clients;
    // The replies to config::startup_questions(). Without this hook Redis is not asked.
    std::function<void(const std::vector<ParsedReply>&)> on_startup = {};
    // After each round: how many more connections `maxclients` allows; UINT32_MAX if it is not
    // told.
    std::function<void(uint32_t)> on_free_connections = [](uint32_t) {};
  };

  // `address`: where Redis was found at start-up; none if it was not.
  RedisWatch(uv_loop_t* loop, const RedisSettings& settings, const SocketAddress& address,
             Hooks hooks, TlsTarget tls = {});

  void start();
  // After a reload. New credentials are tried at once, on a new connection.
  void set_settings(const RedisSettings& settings);
  // Idempotent.
  void close();

  const RedisProbe& probe() const { return probe_; }
  // What the probe knows was said on the present connection.
  bool answered() const { return answered_; }
  // As of the last round; nothing if Redis does not say.
  const std::optional<RedisUsage>& usage() const { return usage_; }
  // What Redis says to azimuth's own login, if it refuses that; else empty.
  const std::string& login_error() const { return client_.login_error(); }
  // The machine that Redis runs on has answered nothing for so long, though it was asked, on this
  // connection and for another one; 0: it answers, or nobody knows. To be called about once a
  // second.
  uint64_t machine_silent_ms();
  // Call after deciding that Redis's host is dead. Disconnects, and resets machine_silent_ms().
  void give_up_machine(std::string_view reason);
  // Why it is not up, or that azimuth does not work with such a server, as a phrase; or empty.
  const std::string& trouble() const { return trouble_.empty() ? unsupported_ : trouble_; }

 private:
  Instant now() const { return {static_cast<int64_t>(uv_now(loop_))}; }
  void on_timer();
  // Does what the probe wants, until it wants nothing more.
  void carry_out();
  RedisClient::Hooks client_hooks();
  void on_connected();
  void on_lost(std::string_view reason, int error);
  void on_probe_reply(const ParsedReply& reply);
  void on_commands_reply(const ParsedReply& reply);
  void on_usage_reply(std::string_view info);
  void ask_commands();
  void ask_clients();
  void lost(std::string_view reason);
  // As lost(), but Redis stays up if the next connection works.
  void replace(std::string_view reason);
  void drop_connection();

  uv_loop_t* loop_;
  RedisSettings settings_;
  Hooks hooks_;
  RedisProbe probe_;
  std::optional<RedisUsage> usage_;
  std::string trouble_ = "it has not been asked yet";
  std::string unsupported_;  // which server it is, if azimuth does not work with it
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
  // The run_id of the Redis that we last asked for its commands. Clear it to ask again.
  std::string commands_of_;
  std::string modules_;  // the Modules section of the last INFO
  std::vector<ParsedReply> startup_;
  Instant login_again_at_{}, list_clients_at_{};
};

// Follows a single Redis whose host name moves, as a service's does at a failover.
//
// The watch over Redis goes first. The workers' connections follow only when it has been answered
// at the new address, and by another process: nobody is moved to an address that is dead, or that
// leads to the same Redis.
class MovingRedis {
 public:
  struct Hooks {
    std::function<const RedisWatch&()> watch;
    // Returns the address to which the RedisWatch last connected.
    std::function<SocketAddress()> watched;
    // The watch is to look the name up and connect anew.
    std::function<void()> move_watch;
    // The workers are to leave every address but the watch's.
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
    std::string run_id;  // empty: it does not say
    bool was_primary = false;
    bool deposed = false;  // it has become a replica since
  } served_;               // where the workers' connections lead
  Instant watch_stays_until_{};
};

}  // namespace azimuth
