// A backend's connections to Redis, and their identities. An "identity" is a login with a protocol
// version and a database; only clients of one identity share a connection. Connections are made
// when first needed and closed when unused.
//
// Invariant: a closed connection stays in memory until the end of the loop's turn, so code that has
// just closed one may still look at it. Owned by one worker.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "proxy/base/owned_list.h"
#include "proxy/data/connections/dedicated_upstream.h"
#include "proxy/data/connections/identity.h"
#include "proxy/data/replicas/replica_upstream.h"

namespace azimuth {

struct Member;

class Pool {
 public:
  explicit Pool(Backend& backend);
  ~Pool();
  Pool(const Pool&) = delete;
  Pool& operator=(const Pool&) = delete;

  // --- identities
  // Finds or creates an identity. Even without clients, it lives for at least one more tick.
  Identity& identity(bool logged_in, std::string_view user, std::string_view secret,
                     uint8_t protocol, int32_t db, ListenerLogin* listener_login = nullptr);
  // Returns the identity that has the login of `other`, but another protocol or database.
  Identity& identity_like(const Identity& other, uint8_t protocol, int32_t db) {
    return identity(other.logged_in, other.user, other.secret, protocol, db, other.listener_login);
  }
  Identity& default_identity() { return *identities_.front(); }
  // Returns the identity of redis.username and redis.password; without a password, the default
  // user.
  Identity& own_identity();
  // Returns `identity` if it still exists, else null.
  Identity* known(const Identity* identity);
  void adopt(Client& client, Identity& identity);
  // Takes the client from its identity, which it must have.
  void release(Client& client);
  // Call when the client's protocol or database has changed. Moves the client to the matching
  // identity.
  void renew_identity(Client& client);
  void forget_command_names();

  // --- logins that have expired. As in Redis, their clients go on over the connections that exist.
  // Call when Redis refuses a new connection of this identity. `needs_login` is true if the
  // identity is the default user, and Redis now requires a password.
  void on_identity_refused(Identity& identity, bool needs_login);
  // Call when Redis has refused the login of the connection for this client's request. The client
  // gets the replies that it is owed, and is then disconnected, so that its library logs in again.
  void on_request_refused(Client& client);
  // Call when a replica with possibly outdated users has accepted a client. Later requests then use
  // new connections, so that the primary checks that client's login too.
  void log_in_anew();
  // Whether the primary has accepted the login at or after `since_ms` of the worker's clock.
  // Returns nothing while the primary is being asked, so call again later.
  std::optional<bool> still_accepts(Identity& identity, uint64_t since_ms);

  // --- connections
  // Returns the identity's connection of that role, which must not be kDedicated. For kReplica,
  // `seat` selects one of the replicas that this node reads.
  Upstream& shared(Identity& identity, Role role, uint8_t seat = 0) {
    Upstream*& slot = identity.slot(role, seat);
    if (slot == nullptr || slot->retired()) slot = &fill(identity, role, seat);
    return *slot;
  }
  ReplicaUpstream& at_replica(Identity& identity, uint8_t seat) {
    return static_cast<ReplicaUpstream&>(shared(identity, Role::kReplica, seat));
  }
  // Returns a connection to the primary on which azimuth can run its own commands as this user.
  Upstream& for_questions(Identity& identity);
  // Returns the connection that a heavy client uses in place of the shared connection `usual`.
  // That is `usual` itself if no bulk connection can be had. Returns null if the client now waits,
  // for its outstanding replies or for a bulk connection to open.
  Upstream* bulk_or_wait(Client& client, Upstream& usual);
  // Returns a connection on which Redis checks a client's AUTH.
  Upstream& login_judge();
  // Whether Redis has recently run out of connections. The pool then keeps no spare ones.
  bool redis_full() const;
  // Whether Redis can spare this open bulk connection, as far as this node knows.
  bool keeps_bulk(const Upstream& bulk) const;
  // Whether this node's Redis can spare another node's new bulk connection, which then counts as
  // open. The second function asks about those that are open.
  bool admits_far_bulk();
  bool keeps_far_bulk() const;
  // Returns the identity's connection for changing users and settings at `server`, which is run by
  // Sentinel or a managed service.
  ChangeUpstream& for_changes(Identity& identity, const Member& server);
  // Gives the client a connection of its own, in exchange for the one it may have.
  DedicatedUpstream& lend(Client& client);
  void take_back(Client& client);
  // Connects a dedicated connection ahead of need, unless one is idle.
  void keep_spare(Identity& identity);
  ConnectQueue& connects() { return connects_; }

  // Visits the connections that are not closed. `visit` may make and close connections.
  void for_each(const std::function<void(Upstream&)>& visit);
  bool any_of(const std::function<bool(Upstream&)>& test) const;
  // Call when the primary has changed. Closes the idle dedicated connections, and points the others
  // at the new primary.
  void retarget();
  void on_tick(uint64_t now_ms);

  // --- the turn
  void mark_dirty(Upstream& upstream) {
    if (!upstream.dirty) dirty_.push_back(&upstream);
    upstream.dirty = true;
  }
  bool any_dirty() const { return !dirty_.empty(); }
  void flush();
  // Called by a connection that has closed.
  void bury(Upstream& upstream);
  void free_closed() { closed_.clear(); }

 private:
  bool has_many_users() const;
  void set_lone(Identity& identity) const;
  Upstream& fill(Identity& identity, Role role, uint8_t seat);
  bool has_free(const Upstream& like, uint32_t connections) const;
  Upstream* choose_bulk(const Upstream& usual);
  template <class Kind, class... Terms>
  Kind& make(Terms&&... terms);
  size_t idle_max() const;
  bool is_turned_away(const Upstream& upstream) const;
  void retire_stuck();
  void publish_counts();
  void keep_one(Identity& identity);
  bool expire(Identity& identity, uint64_t now_ms);

  Worker& worker_;
  Backend& backend_;
  std::vector<std::shared_ptr<Identity>> identities_;  // the first is the default user
  OwnedList<Upstream> open_;
  std::vector<std::unique_ptr<Upstream>> closed_;
  std::vector<Upstream*> dirty_, flushing_;
  std::vector<Upstream*> login_judges_;  // connections that check AUTH; the first is never closed
  uint64_t full_until_ms_ = 0;
  ConnectQueue connects_;
  bool many_users_ = false;
};

}  // namespace azimuth
