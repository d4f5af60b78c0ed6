// A worker's side of proxy/peer: its links to other nodes, the relays that take their requests to
// the local Redis, and on worker 0 the tunnel that the local Redis replicates through.
// Owned by one worker.
#pragma once

#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "proxy/data/replicas/token.h"
#include "proxy/data/target.h"
#include "proxy/peer/links.h"
#include "proxy/peer/relay.h"
#include "proxy/peer/relay_pipe.h"
#include "proxy/peer/tunnel.h"
#include "router/topology.h"

namespace azimuth {

class Worker;

class Peers {
 public:
  // The worker's loop and backend must exist.
  explicit Peers(Worker& worker);

  // Returns null if this node is in no cluster.
  Links* links() { return links_ ? &*links_ : nullptr; }
  // Returns null if this node is in no cluster, or has no Redis.
  Relays* relays() { return relays_ ? &*relays_ : nullptr; }
  std::unique_ptr<TunnelListener>& tunnel() { return tunnel_; }
  CommandPipes& command_pipes() { return command_pipes_; }
  const Tokens& tokens() const { return tokens_; }
  // Returns the connection on which azimuth's own login asks the server for its replication offset.
  // The connection closes when nobody holds it any more. `address` was resolved from `endpoint`.
  std::shared_ptr<PositionAsker> asker(const SocketAddress& address, const Endpoint& endpoint);
  // May be called on any thread.
  const LinkMetrics& metrics() const { return metrics_; }

  void apply_settings();
  // Sets the cluster's secret keys for tokens and links. Call only if this node is in a cluster.
  void set_keys(const KeysInForce& keys);
  // See Links::set_refused().
  void set_refused(const std::set<std::uint64_t>& boots);
  // Tells the relays what they may let through. `before` and `now` say where the primary was and
  // is.
  void set_topology(const Topology& topology, const Target& before, const Target& now);
  // Call when a planned change of primary starts. Opens the links to voting members in other
  // regions early, because opening a link takes several long round trips.
  void prepare_for_successor();
  // Call when the local replica lacks an offset that the primary's node has announced. Passes that
  // offset on to the relays.
  void pass_on_floor(Position floor);
  // Whether the current tunnel, and any that replaces it, may gather writes in batches.
  void allow_batches(bool allowed);
  // Call before a read at the local replica. Passes the gathered writes to Redis, and pauses the
  // batches while reads come often.
  void before_read();
  // Both make the local replica and Process::applied follow each write at once: for two seconds, or
  // while the result exists.
  void pause_batches();
  TunnelBatch::Hold hold_batches();
  void on_tick();
  void close();

 private:
  std::shared_ptr<PositionAsker> asker(const SocketAddress& address, const Endpoint& endpoint,
                                       std::string_view question);
  void wake(TunnelBatch::Wakes wakes);

  Worker& worker_;
  LinkMetrics metrics_;
  Tokens tokens_;
  std::vector<std::shared_ptr<PositionAsker>> askers_;
  std::optional<Relays> relays_;
  std::optional<Links> links_;
  std::unique_ptr<TunnelListener> tunnel_;
  CommandPipes command_pipes_;
  uint64_t prepared_ms_ = 0;
  bool batches_allowed_ = false;
  uint64_t read_ms_ = 0;  // of the last before_read()
};

}  // namespace azimuth
