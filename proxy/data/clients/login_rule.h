// Decides whether a client needs AUTH, that is, whether Redis's default user is open. Only a new
// connection shows that, so each question makes one: once a second, and when a client arrives
// without a valid answer. A sidecar asks only then, and a member asks rarely while no clients
// arrive.
//
// An answer is valid for a second, until a connection to Redis is lost, or until users or settings
// are changed through this process. Without a valid answer, new clients wait for the next.
//
//   ask() -> the handshake succeeds or gets -NOAUTH -> heard() -> waiting clients continue
//
// As in Redis, an admitted client stays logged in, and the others follow the current rule. All
// other rights are decided in command/permission.h.
//
// Invariant: a client waits only while a question is open. Owned by one worker.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "proxy/data/clients/parking.h"
#include "proxy/data/connections/identity.h"
#include "proxy/redis/listener_login.h"

namespace azimuth {

class Backend;

class LoginRule {
 public:
  explicit LoginRule(Backend& backend);
  LoginRule(const LoginRule&) = delete;
  LoginRule& operator=(const LoginRule&) = delete;

  // Asks for the first time.
  void start();

  // Whether the default user is open; nothing without a valid answer.
  std::optional<bool> open() const;
  // Whether this client may run commands; nothing if that is not known.
  std::optional<bool> lets(Client& client);
  // The client has connected or sent RESET. It waits until there is a valid answer.
  void begin(Client& client);
  // The same before a command. True: the client waits, and the command is dispatched again.
  bool awaits(Client& client);
  // The last answer, even if expired. It sets the request size limits of undecided clients.
  bool seemed_open() const { return open_; }

  // The asking connection begins its handshake; heard() brings the result.
  void on_asked() { changes_at_question_ = changes_.load(); }
  void heard(bool open);
  // The handshake is over: waiting clients continue, or the question is repeated.
  void on_answered();
  // Asks a replica of the region for the clients that wait.
  void ask_replica() {
    if (!waiting_.empty()) ask_replica_now();
  }
  // That replica's answer, to a question that was asked at `changes`; or it gives none.
  void heard_replica(bool open, uint64_t changes);
  void on_replica_lost();
  // Resumes all waiting clients, with or without a valid answer.
  void tell_known();
  // No answer is to be expected soon. Clients do not wait until on_back().
  void give_up();
  // Redis is reachable again, so new clients wait for its answer.
  void on_back() {
    if (std::exchange(given_up_, false)) set_why_shut({});
  }
  // A connection was lost, so the last answer may be from another Redis process.
  void doubt() { answer_ = {}; }
  // Users or settings may have changed: expires every worker's answer. Call it before replying, so
  // that whatever follows the reply meets the new rule.
  static void on_change() { ++changes_; }
  // The number of on_change() calls so far.
  static uint64_t changes() { return changes_.load(); }

  // --- listeners that log in for their clients (redis/listener_login.h), who need no AUTH
  // `listener` is the place in Settings::listen of one that does.
  void set_secret(size_t listener, const ListenerSecret& secret) {
    listeners_.at(listener).set_secret(secret);
  }
  // Keeps their logins fresh on all connections.
  void tend_listeners(uint64_t now_ms);

  // The error for a client while it is unknown whether it needs AUTH.
  std::string why_not_known();
  // Redis's reason for turning connections away; empty if it gave none. Any thread may call it.
  static std::string why_shut();

  // Asks again periodically, because a password can also be set directly at Redis.
  void on_tick(uint64_t now_ms);

 private:
  Upstream& asker();
  void ask();
  bool ask_replica_now();  // false: no replica may be asked
  void adopt(bool open, uint64_t changes);

  static void set_why_shut(std::string why);

  inline static std::atomic<uint64_t> changes_{0};
  inline static std::mutex why_mutex_;
  inline static std::string why_shut_;
  Worker& worker_;
  Backend& backend_;
  // By listener. Each is part of the identities that use it, which therefore outlive its secrets.
  std::map<size_t, ListenerLogin> listeners_;
  bool open_ = false;
  bool asking_ = false;
  bool given_up_ = false;
  uint64_t changes_at_question_ = 0;  // changes() when the question was sent
  Permit answer_;
  uint64_t asked_ms_ = 0;
  uint64_t arrived_ms_ = 0;  // when a client last began to need an answer
  uint64_t replica_again_ms_ = 0;
  WaitList waiting_;
};

}  // namespace azimuth
