// A worker's connections to the shards. Each is made when a call first needs it, so a worker holds
// one connection to each primary for each account in use, however many clients it has. Owned by one
// worker.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "proxy/base/owned_list.h"
#include "proxy/data/identity.h"
#include "proxy/shards/copies.h"
#include "proxy/shards/servers.h"
#include "proxy/shards/shard_connection.h"

namespace azimuth::shards {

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
  // What the primary had at that time of monotonic_ns() may be gone, whatever its replicas say now.
  bool lost_since(const Server& primary, uint64_t moment_ns) {
    return std::max(at(primary).lost_ns, primary.deposed_ms * kNsPerMs) >= moment_ns;
  }

  const std::shared_ptr<Identity> identity;  // has no account any more once it has left the pool
  const std::string& user;
  std::vector<AtServer> connections;  // by Server::index
  Permit multi;                       // to run MULTI
  bool lacks_info = false;            // so azimuth's own login asks for it
  bool refusal_logged = false;  // of the login
};

class ConnectionPool {
 public:
  explicit ConnectionPool(Shards& shards) : shards_(shards) {}

  // These return null if a new connection is needed and the server has just failed to accept one.
  ShardConnection* shared(Account& account, Server& server, Via via) {
    ShardConnection*& connection = account.at(server).shared[static_cast<size_t>(via)];
    if (connection == nullptr) connection = make(account, server, via);
    return connection;
  }
  ShardConnection* lend(Account& account, Server& server, ClientConnections& borrower);
  ShardConnection* open_feed(Account& account, Server& server, ConnectionListener& listener);
  // The connection must have no state left in Redis.
  void take_back(ShardConnection& connection);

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
  bool is_needless(ShardConnection& connection, uint64_t now_ms) const;

  Shards& shards_;
  OwnedList<ShardConnection> open_;
  std::vector<std::unique_ptr<ShardConnection>> closed_;
  std::unordered_map<const Server*, ConnectQueue> connects_;
  std::vector<ShardConnection*> dirty_, paused_;
};

}  // namespace azimuth::shards
