// Which connections one client's calls take: its account's shared ones, or its own. Those return to
// the pool when nothing is outstanding, unless they hold state. Owned by its Pipeline.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "proxy/data/client.h"
#include "proxy/shards/connection_pool.h"

namespace azimuth::shards {

class Tracker;

// The requests by which a client has prepared HIMPORT's fieldsets, by the fieldsets' names.
using Fieldsets = std::map<std::string, std::string>;
// About the memory that they take.
size_t bytes_of(const Fieldsets& fieldsets);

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
