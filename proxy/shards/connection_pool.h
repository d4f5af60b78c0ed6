// A worker's connections to the shards. Each is made when a call first needs it, so a worker holds
// one connection to each primary for each account in use, however many clients it has. Owned by one
// worker.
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
#include "proxy/data/client.h"
#include "proxy/data/identity.h"
#include "proxy/shards/copies.h"
#include "proxy/shards/servers.h"
#include "proxy/shards/shard_connection.h"

namespace azimuth::shards {

class Tracker;

// The connections of an Identity. Two users never share one (I9).
struct Account : std::enable_shared_from_this<Account> {
  explicit Account(Identity& owner) : identity(owner.shared_from_this()), user(owner.user) {}
  // The identity's account, which is made when it is first needed.
  static const std::shared_ptr<Account>& of(Identity& identity);
  // That of azimuth's own login.
  static Account& own(Worker& worker);

  struct AtServer {
    std::array<ShardConnection*, static_cast<size_t>(Via::kOwn)> shared{};  // by Via
    std::vector<ShardConnection*> idle;                                     // ready to be lent
    std::unique_ptr<Copies> copies;                                         // of a primary
    uint64_t lost_ns = 0;    // when the primary was last found gone or replaced
    uint64_t failed_ms = 0;  // when the replica was last lost or silent
    LoginState login;        // of the last connection that had to wait for a listener's secret
  };
  AtServer& at(const Server& server) {
    if (server.index >= connections.size()) connections.resize(server.index + 1);
    return connections[server.index];
  }
  // The connection of that kind which new calls take; null if there is none.
  ShardConnection*& shared(const Server& server, Via via) {
    return at(server).shared[static_cast<size_t>(via)];
  }
  // When the primary last gave reason to fear for its writes, by monotonic_ns().
  uint64_t suspect_ns(const Server& primary) {
    return std::max(at(primary).lost_ns, primary.deposed_ms * kNsPerMs);
  }
  // What the primary had at that time of monotonic_ns() may be gone, whatever its replicas say now.
  bool lost_since(const Server& primary, uint64_t moment_ns) {
    return suspect_ns(primary) >= moment_ns;
  }

  const std::shared_ptr<Identity> identity;  // has no account any more once it has left the pool
  const std::string& user;
  std::vector<AtServer> connections;  // by Server::index
  Permit multi;                       // to run MULTI
  bool lacks_info = false;            // so azimuth's own login asks for it
  bool refusal_logged = false;        // of the login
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
  ShardConnection* lend(Account& account, Server& server, ClientConnections& borrower);
  ShardConnection* open_feed(Account& account, Server& server, ConnectionListener& listener);
  // The connection must have no state left in Redis.
  void take_back(ShardConnection& connection);
  bool any_to(const Server& server) const;

  // --- called by connections
  void mark_dirty(ShardConnection& connection) {
    if (!connection.dirty) dirty_.push_back(&connection);
    connection.dirty = true;
  }
  ConnectQueue& connects(const Server& server) { return connects_[&server]; }
  // The connection takes no further clients, and check_pause() is called in each turn while it
  // pauses.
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

// The requests by which a client has prepared HIMPORT's fieldsets, by the fieldsets' names.
using Fieldsets = std::map<std::string, std::string>;
// About the memory that they take.
size_t bytes_of(const Fieldsets& fieldsets);

// Which connections one client's calls take: its account's shared ones, or its own. Those return to
// the pool when nothing is outstanding, unless they hold state. Owned by its Pipeline.
class ClientConnections {
 public:
  ClientConnections(Shards& shards, Client& client) : shards_(shards), client_(client) {}

  // Valid after follow_login(), which Pipeline::room_or_wait() calls.
  Account& account() const { return *account_; }
  // Takes the account of the client's present login. Nothing may be outstanding.
  void follow_login();
  bool shares() const { return !alone_ && tracker_ == nullptr; }
  // The connection to the call's server. Null: the server is away.
  ShardConnection* for_call(const Call& call);
  // Nothing is outstanding any more.
  void on_drained();

  // --- its own. The first borrows one if need be; null: the server is away.
  ShardConnection* own(Server& server);
  const std::vector<ShardConnection*>& own() const { return own_; }
  // Redis forgets their state.
  void close_own();
  // Ends a command that is blocked on one of them.
  void unblock();
  void on_closed(ShardConnection& connection);
  // Counts those that have ended.
  uint32_t lost() const { return lost_; }

  // --- reasons to have them
  // While there is a tracker, all calls take them, and they stay. There must be none yet.
  void set_tracker(Tracker* tracker) { tracker_ = tracker; }
  const Tracker* tracker() const { return tracker_; }
  // They stay while they hold state, such as watched keys.
  void keep_own(bool keep) { keeps_ = keep; }
  // The client reads too slowly to share connections. Its later calls take its own.
  void go_alone();
  // All later calls take them, they stay, and nobody else ever gets them; over REST, until nothing
  // is outstanding. Nothing may be outstanding now.
  void keep_apart() { alone_ = apart_ = true; }
  bool apart() const { return apart_; }
  const Fieldsets& fieldsets() const { return fieldsets_; }
  size_t fieldset_bytes() const { return fieldset_bytes_; }
  // Each own connection has them from now on. The one to `informed` has them already.
  void set_fieldsets(const Fieldsets& fieldsets, const Server& informed);

 private:
  Shards& shards_;
  Client& client_;
  std::shared_ptr<Account> account_;
  std::vector<ShardConnection*> own_;
  Tracker* tracker_ = nullptr;
  Fieldsets fieldsets_;
  size_t fieldset_bytes_ = 0;
  uint32_t lost_ = 0;
  bool keeps_ = false;
  bool alone_ = false;
  bool apart_ = false;
};

}  // namespace azimuth::shards
