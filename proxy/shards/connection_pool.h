// A worker's connections to the shards, each opened when a call first needs it. Clients with the
// same login share an Account. A worker holds one connection to each primary for each account in
// use, regardless of the number of clients. Owned by one worker.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "proxy/base/owned_list.h"
#include "proxy/data/clients/client.h"
#include "proxy/data/connections/identity.h"
#include "proxy/shards/copies.h"
#include "proxy/shards/servers.h"
#include "proxy/shards/shard_connection.h"

namespace azimuth::shards {

class Tracker;

// The connections of one Identity (a login). Two users never share a connection (invariant I9).
struct Account : std::enable_shared_from_this<Account> {
  explicit Account(Identity& owner) : identity(owner.shared_from_this()), user(owner.user) {}
  // The identity's account, which is made when it is first needed.
  static const std::shared_ptr<Account>& of(Identity& identity);
  // Returns the account of azimuth's own login.
  static Account& own(Worker& worker);

  struct AtServer {
    std::array<ShardConnection*, static_cast<size_t>(Via::kOwn)> shared{};  // indexed by Via
    std::vector<ShardConnection*> idle;            // Dedicated connections that no client is using.
    std::unique_ptr<ShardReplicaProgress> copies;  // For a primary, the progress of its replicas.
    uint64_t lost_ns = 0;      // when the primary was last found gone or replaced
    uint64_t failed_ms = 0;    // when the replica was last lost or silent
    uint64_t bulk_due_ms = 0;  // no bulk connection is dialed before this
    // Applies if the listener's settings supply the login. This is the login state of the last
    // connection that had to wait for a usable password.
    LoginState login;
  };
  AtServer& at(const Server& server) {
    if (server.index >= connections.size()) connections.resize(server.index + 1);
    return connections[server.index];
  }
  // Returns the shared connection of kind `via` that new calls take, or null if there is none.
  ShardConnection*& shared(const Server& server, Via via) {
    return at(server).shared[static_cast<size_t>(via)];
  }
  // Returns the time at which the primary was last lost or replaced, on the clock of
  // monotonic_ns().
  uint64_t suspect_ns(const Server& primary) {
    return std::max(at(primary).lost_ns, primary.deposed_ms * kNsPerMs);
  }
  // Whether the primary was lost or replaced at or after `moment_ns`. If so, its data of that time
  // may be gone, whatever its replicas report now.
  bool lost_since(const Server& primary, uint64_t moment_ns) {
    return suspect_ns(primary) >= moment_ns;
  }

  // The identity points back to this account through Identity::account. That pointer is cleared
  // when the identity leaves the Pool, which breaks the ownership cycle.
  const std::shared_ptr<Identity> identity;
  const std::string& user;
  std::vector<AtServer> connections;  // by Server::index
  Permit multi;                       // Caches that the user may run MULTI.
  bool lacks_info = false;            // The user may not run INFO, so azimuth's own login is used.
  bool refusal_logged = false;        // A refusal of this login has been logged.
};

class ConnectionPool {
 public:
  explicit ConnectionPool(Shards& shards) : shards_(shards) {}

  // These return null if a new connection is needed and the server has just failed to accept one.
  ShardConnection* shared(Account& account, Server& server, Via via) {
    ShardConnection*& connection = account.shared(server, via);
    if (connection == nullptr) connection = make(account, server, via);
    return connection;
  }
  // Returns the bulk connection of kind `via` if it took calls before `since_ms` of the worker's
  // clock, and else null. Dials one for later calls if there is none.
  ShardConnection* bulk(Account& account, Server& server, Via via, uint64_t since_ms);
  ShardConnection* lend(Account& account, Server& server, ClientConnections& borrower);
  ShardConnection* open_feed(Account& account, Server& server, ConnectionListener& listener);
  // Returns a connection from lend() to the pool. The connection must have no state left in Redis.
  void take_back(ShardConnection& connection);
  // Closes the account's own connections to `server` that no client is using.
  static void close_idle(Account& account, const Server& server);
  bool any_to(const Server& server) const;

  // --- called by connections
  void mark_dirty(ShardConnection& connection) {
    if (!connection.dirty) dirty_.push_back(&connection);
    connection.dirty = true;
  }
  ConnectQueue& connects(const Server& server) { return connects_[&server]; }
  // Call when a connection stops reading because a client is slow. The pool stops sharing that
  // connection with further clients, and calls its check_pause() in each loop iteration until the
  // pause ends.
  void on_paused(ShardConnection& connection);
  void bury(ShardConnection& connection);

  void flush();
  void free_closed() { closed_.clear(); }
  void on_tick(uint64_t now_ms);
  void close();

 private:
  void stop_sharing(ShardConnection& connection);
  ShardConnection* make(Account& account, Server& server, Via via);

  Shards& shards_;
  OwnedList<ShardConnection> open_;
  std::vector<std::unique_ptr<ShardConnection>> closed_;
  std::unordered_map<const Server*, ConnectQueue> connects_;
  std::vector<ShardConnection*> dirty_, paused_;
};

// Maps the name of each of a client's HIMPORT fieldsets to the HIMPORT PREPARE request that defined
// it.
using Fieldsets = std::map<std::string, std::string>;
// Returns the approximate memory use of the fieldsets.
size_t bytes_of(const Fieldsets& fieldsets);

// Chooses the connections for one client's calls: the account's shared connections, or dedicated
// ("own") ones. Own connections return to the pool when no call is outstanding, unless they hold
// state. Owned by the client's Pipeline.
class ClientConnections {
 public:
  ClientConnections(Shards& shards, Client& client) : shards_(shards), client_(client) {}

  // Valid after follow_login(), which Pipeline::room_or_wait() calls.
  Account& account() const { return *account_; }
  // Switches to the account of the client's current login. No call may be outstanding.
  void follow_login();
  // Call while no call is outstanding, with the worker's time if the client is heavy, and else 0.
  // The next calls use only bulk connections that were ready by then, so none overtakes another.
  void begin_burst(uint64_t heavy_since_ms) { heavy_since_ms_ = heavy_since_ms; }
  bool began_heavy() const { return heavy_since_ms_ != 0; }
  bool shares() const { return !alone_ && tracker_ == nullptr; }
  // Returns the connection for the call, or null if its server is unreachable.
  ShardConnection* for_call(const Call& call);
  // Call when the client's last outstanding call has finished.
  void on_drained();

  // Returns the client's own connection to `server`, borrowing one if needed. Returns null if the
  // server is unreachable.
  ShardConnection* own(Server& server);
  const std::vector<ShardConnection*>& own() const { return own_; }
  // Closes the client's own connections, so that Redis forgets their state.
  void close_own();
  // Sends CLIENT UNBLOCK for the client's own connections.
  void unblock();
  void on_closed(ShardConnection& connection);
  // Returns how many of the client's own connections have closed so far.
  uint32_t lost() const { return lost_; }

  // --- reasons for a client to have own connections
  // While a tracker (for CLIENT TRACKING) is set, all calls use own connections, and the client
  // keeps them. The client must have no own connection when this is called.
  void set_tracker(Tracker* tracker) { tracker_ = tracker; }
  const Tracker* tracker() const { return tracker_; }
  // While `keep` is true, the client keeps its own connections, for example for watched keys.
  void keep_own(bool keep) { keeps_ = keep; }
  // Moves later calls to own connections, because the client reads too slowly to share a
  // connection.
  void go_alone();
  // Call with true when a server has closed a shared connection on which the client had a call, and
  // with false when an own connection cannot be opened. A suspected client's calls are resent on
  // own connections, where a second close harms nobody else.
  void set_suspected(bool suspected) { suspected_ = suspected; }
  bool suspected() const { return suspected_; }
  // Call before calls are resent. No call is at a server then, so changing connections keeps the
  // order.
  void on_resend() { resends_alone_ = suspected_; }
  // Moves later calls to own connections that the client keeps, and that no other client ever
  // reuses. For a REST client, this ends when its calls have finished. No call may be outstanding
  // now.
  void keep_apart() { alone_ = apart_ = true; }
  bool apart() const { return apart_; }
  const Fieldsets& fieldsets() const { return fieldsets_; }
  size_t fieldset_bytes() const { return fieldset_bytes_; }
  // Sets the fieldsets that each new own connection prepares. If they changed, closes all own
  // connections except the one to `informed`, which already has them.
  void set_fieldsets(const Fieldsets& fieldsets, const Server& informed);

 private:
  Shards& shards_;
  Client& client_;
  std::shared_ptr<Account> account_;
  std::vector<ShardConnection*> own_;
  Tracker* tracker_ = nullptr;
  Fieldsets fieldsets_;
  size_t fieldset_bytes_ = 0;
  uint64_t heavy_since_ms_ = 0;
  uint32_t lost_ = 0;
  bool keeps_ = false;
  bool alone_ = false;
  bool apart_ = false;
  bool suspected_ = false;
  bool resends_alone_ = false;
};

}  // namespace azimuth::shards
