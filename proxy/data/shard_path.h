// The way to the shards of a Redis Cluster. proxy/shards implements it; the interface is here
// because the worker and dispatch() call it and may not include that folder.
//
// Invariant (I7): a client's outstanding replies are all on this path, or all on one Upstream
// connection. Client::owed names no Upstream while the replies are on this path. Owned by one
// worker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "proxy/data/clients/client.h"
#include "proxy/data/clients/drain.h"
#include "router/topology.h"

namespace azimuth {

struct Request;
enum class Step : uint8_t;

class ShardPath {
 public:
  virtual ~ShardPath() = default;

  // Called for each request of a client that has logged in; `row` is null for an unknown command.
  // Returns nothing if the request is for the home server (the primary that answers commands
  // without keys), and no shard owes the client a reply.
  virtual std::optional<Step> take(Client& client, const Request& request,
                                   const CommandRow* row) = 0;
  // Drops all that is outstanding for the client.
  virtual void forget(Client& client) = 0;
  // Returns the bytes of requests and replies that are kept for the client.
  virtual size_t bytes_held(const Client& client) const = 0;
  // Like Client::holds_state(), but for a transaction, subscriptions or tracking at the shards.
  virtual bool holds_state(const Client& client) const = 0;
  // Adds the client's state at the shards to its line in CLIENT LIST.
  virtual void describe(const Client& client, ClientDescription& line) const = 0;
  // The two halves of CLIENT UNBLOCK. begin_unblock() runs on the blocked client's worker. Its
  // result is passed as `lines` to finish_unblock(), on the worker of the client that asked.
  virtual std::string begin_unblock(Client& blocked, bool with_error) = 0;
  virtual void finish_unblock(Client& asker, std::span<const std::string_view> command,
                              std::string_view lines) = 0;
  // Tries to end the client's blocking command during shutdown. The client must be in
  // Wait::kBlocked.
  virtual WaitFound end_wait(Client& blocked, EndWait how) = 0;
  // The answer to AZIMUTH ROUTE, which says where a read of one key in `slot` would go.
  struct ReadRoute {
    std::string replica;           // the replica that would answer; empty for the primary
    std::optional<Reason> reason;  // unset if this read can never go to a replica
  };
  virtual ReadRoute read_route(Client& client, const CommandRow& row, uint16_t slot) = 0;

  virtual void set_topology(const Topology& topology) = 0;
  // Passes the shards' replies to their clients, and frees the state of disconnected clients.
  virtual void pass_replies() = 0;
  // Call before the loop sleeps. Does the work of pass_replies(), and writes the queued requests.
  virtual void end_turn() = 0;
  // Called every 100 ms.
  virtual void on_tick() = 0;
  virtual void close() = 0;
};

}  // namespace azimuth
