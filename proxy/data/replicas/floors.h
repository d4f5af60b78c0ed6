// Maintains each session's floor: the position in the primary's history that a replica must have
// reached to serve the session's next read. Azimuth sends ROLE after each batch of requests. The
// replication offset in its reply is the batch's "tag", and raises the floors of the batch's
// clients (redis/position_tags.h).
//
// A position is an epoch (one primary's term) and a replication offset. The "open" batch is the one
// that is still being queued. A "notice" tells a session that a failover has lost data it has seen.
//
// Invariant (I4): while a floor may not cover all that its session has written or seen, view_of()
// says `untagged`, and the session reads at the primary. Owned by one worker.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "proxy/data/clients/client.h"
#include "proxy/redis/position_tags.h"
#include "router/route.h"

namespace azimuth {

class Backend;

class Floors {
 public:
  explicit Floors(Backend& backend);

  // --- requests and their positions
  // Enters a client's request into the open batch of `tags`, if it needs a position.
  void on_sent(PositionTags& tags, const Entry& entry);
  void on_sent_to_replica(PositionTags& tags, const Entry& entry);
  // Raises the floors of the batch's clients. `offset` is the primary's offset after the batch.
  void on_tag(const BatchTag& tag, uint64_t offset);
  // Like on_tag(), for a batch of reads at a replica. `position` is the replica's position after
  // the batch.
  void on_read_tag(const BatchTag& tag, Position position);
  // Call on_untagged() if no ROLE can follow the batch, and on_untaggable() if none can follow the
  // client's last request.
  void on_untagged(const BatchTag& tag);
  void on_untaggable(Client& client);
  // Call if clients have seen replies of the batch, but the connection was lost before the batch's
  // replication offset arrived.
  void on_tag_lost(const BatchTag& tag);
  // Adds the clients of a batch that got no position to the open batch of `tags`, whose connection
  // must lead to the same primary.
  void tag_again(const BatchTag& tag, PositionTags& tags);
  // Asks for the offset on a shared connection. Call if the client's writes were answered on a
  // connection that could not ask ROLE.
  void tag_later(Client& client);
  // Call when the offset cannot be asked for the batch's user. Azimuth then cannot tell whether a
  // failover has lost these clients' writes.
  void on_tag_denied(const BatchTag& tag);

  // --- reads
  // Returns the floor that the client's reads must reach because of its session's other
  // connections.
  static Scope::Sight shared_sight(const Client& client);
  // Returns the session's state for routing a read. Its floor is the highest of three: the client's
  // own floor, the one in `shared`, and the node's floor (base/node_floor.h).
  SessionView view_of(const Client& client, const Scope::Sight& shared) const;

  // --- failovers
  // Brings the client's floor into the present epoch.
  void carry(Client& client);
  // Calls carry(), and returns whether the session must be told that a failover lost data it has
  // seen.
  bool owes_notice(Client& client);
  // Like owes_notice(), but also claims the notice. The caller must then tell the client, because
  // each notice can be claimed only once.
  bool take_notice(Client& client);
  // Call with each new topology.
  void on_topology();

  // --- merges (session/floor.h)
  // Whether the keys of the client's commands must be checked, because the merge after a network
  // split may have overwritten the client's writes. A client that uses an overwritten key must be
  // told of the loss. Call after owes_notice().
  bool watches_keys(const Client& client) const { return any_superseded_ && was_merged(client); }
  bool names_superseded(std::span<const std::string_view> args) const;
  static void stop_watching(Client& client);

  // --- sessions of several connections (base/scopes.h)
  // Call this whenever the client's user, name or requested scope (which connections share its
  // floor) has changed.
  void enter_scope(Client& client);
  void leave_scope(Client& client);

  // --- stateless clients, whose floor travels with each request and response (REST)
  // Replaces the client's floor with the request's `floor`. If that is missing or unusable, the
  // client reads at the primary. A stateless client is never told of a lost write, because it would
  // only send the same floor again. If `continues` is true, reads must also see everything that the
  // previous request on this connection saw.
  void begin_request(Client& client, std::optional<Position> floor, bool continues);
  // Returns the floor for the client's next request. The offset is kUnplaced if it is unknown, or
  // if the request has `more_to_run`.
  Position end_request(const Client& client, bool more_to_run) const;

 private:
  static bool was_merged(const Client& client);
  bool recover(Client& client, Position lost);
  void join_batch(BatchTag& tag, Client& client);
  void reach_node_floor(SessionView& view) const;

  Worker& worker_;
  Backend& backend_;
  std::vector<EpochStart> starts_;  // the last Topology::starts that was not empty
  uint64_t lossless_from_ = 0;      // Topology::lossless_from of that same topology
  uint32_t batches_ = 0;
  uint32_t joint_clients_ = 0;  // see Client::joint
  // True if clients may have read from the existing Redis that the cluster takes over. Such reads
  // set no floor.
  bool used_source_ = false;
  bool any_stateless_ = false;
  bool any_superseded_ = false;
};

}  // namespace azimuth
