// One worker's access to a Redis Cluster. Shards owns the components in this folder, and runs them
// in order in each iteration of the event loop. Owned by one worker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/base/clock.h"
#include "proxy/data/worker.h"
#include "proxy/shards/copies.h"
#include "proxy/shards/lost_shards.h"
#include "proxy/shards/new_primaries.h"
#include "proxy/shards/pipeline.h"
#include "proxy/shards/push_clients.h"
#include "proxy/shards/read_router.h"
#include "proxy/shards/subscriber.h"
#include "proxy/shards/tracker.h"
#include "proxy/shards/transaction.h"
#include "proxy/shards/waiter.h"

namespace azimuth::shards {

// One client's state in Redis Cluster mode. It lives from the client's first command until the
// client leaves or sends RESET, and stays in memory to the end of that loop iteration. Owned by one
// worker, through Shards.
struct ClientContext {
  ClientContext(Shards& all, Worker& home, Client& one)
      : shards(all), worker(home), client(one), pipeline(all, one) {}

  bool in_multi() const { return transaction && transaction->open(); }
  bool watching() const { return transaction && transaction->watching(); }
  bool tracking() const { return tracker && tracker->state().on; }
  // Wakes the client when the progress of replicas may have changed.
  void on_copies();

  Shards& shards;
  Worker& worker;
  Client& client;
  Pipeline pipeline;
  CopyCount copy_count{*this};
  // The arrival time of a read that waits for a replica (read_router.h); otherwise 0.
  uint64_t read_came_ns = 0;
  std::unique_ptr<Transaction> transaction;  // Created at the first WATCH or MULTI.
  // Runs the client's latest command, such as BLPOP, that searches several slots.
  std::unique_ptr<Waiter> waiter;
  std::unique_ptr<Inbox> inbox;  // Created by PushClients::enter().
  std::unique_ptr<Subscriber> subscriber;
  std::unique_ptr<Tracker> tracker;
};

// Timers are set at most this far ahead for a client that waits for replicas, since on_tick() wakes
// such a client regularly anyway.
inline constexpr uint64_t kAlarmAheadMs = 100;

class ScanRoute;

class Shards final : public ShardPath {
 public:
  // `floors` records how current a replica must be to answer for each slot. All workers share it.
  // It is null if the node has no availability zone.
  Shards(Worker& worker, std::shared_ptr<SlotFloors> floors);

  std::optional<Step> take(Client& client, const Request& request, const CommandRow* row) override;
  void forget(Client& client) override;
  size_t bytes_held(const Client& client) const override;
  ReadRoute read_route(Client& client, const CommandRow& row, uint16_t slot) override;
  void set_topology(const Topology& topology) override;
  void pass_replies() override;
  void end_turn() override;
  void on_tick() override;
  void close() override;
  bool holds_state(const Client& client) const override;
  void describe(const Client& client, ClientDescription& line) const override;
  WaitFound end_wait(Client& blocked, EndWait how) override;
  std::string begin_unblock(Client& blocked, bool with_error) override;
  void finish_unblock(Client& asker, std::span<const std::string_view> command,
                      std::string_view lines) override;

  Worker& worker() { return worker_; }
  Servers& servers() { return servers_; }
  ConnectionPool& connections() { return connections_; }
  const LostShards& lost() const { return lost_; }
  NewPrimaries& new_primaries() { return new_primaries_; }
  CallPool& calls() { return calls_; }
  Output& output() { return output_; }
  KeyNotifier& key_notifier() { return key_notifier_; }
  PushClients& push_clients() { return push_clients_; }
  ReplicaProgressInUse& copies() { return copies_; }
  ReadRouter& read_router() { return read_router_; }
  // The cached order in which SCAN visits the primaries, and the cache's expiry time.
  struct KeptRoute {
    std::shared_ptr<const ScanRoute> route;
    uint64_t until_ms = 0;
  };
  KeptRoute& scan_route() { return scan_route_; }
  ClientContext& context_of(Client& client);
  // Returns the client's context, or null if the client has sent no command.
  ClientContext* find(const Client& client) const;
  // Like the overload above, but also returns null if the client has disconnected.
  ClientContext* find(ClientRef ref) const {
    return worker_.client(ref) != nullptr ? find(*worker_.client(ref)) : nullptr;
  }

  // Call after each read from a server. heard_ns() then returns a time, on the clock of
  // monotonic_ns(), by which all commands answered so far had run.
  void note_heard() { heard_ns_ = monotonic_ns(); }
  uint64_t heard_ns() const { return heard_ns_; }
  // Asks the control thread to refresh the slot map.
  void doubt_map() { doubts_map_ = true; }
  // Schedules the pipeline's advance() for the end of this loop iteration.
  void mark_dirty(Pipeline& pipeline) { dirty_.push_back(&pipeline); }
  // Calls `wake` at `when_ms` on the worker's clock, if the client is still connected. The timer
  // cannot be cancelled, so `wake` must check that there is still something to do.
  void wake_at(uint64_t when_ms, const Client& client, void (*wake)(ClientContext&));

 private:
  Worker& worker_;
  Servers servers_;
  CallPool calls_;
  ConnectionPool connections_{*this};
  LostShards lost_{*this};
  NewPrimaries new_primaries_{*this};
  Output output_;
  KeyNotifier key_notifier_;
  PushClients push_clients_{*this};
  ReplicaProgressInUse copies_{*this};
  ReadRouter read_router_;
  KeptRoute scan_route_;
  std::vector<std::unique_ptr<ClientContext>> contexts_;  // by ClientRef::index
  std::vector<std::unique_ptr<ClientContext>> gone_;
  std::vector<Pipeline*> dirty_, advancing_;
  std::vector<std::string_view> args_, keys_;  // Scratch space for the current request.
  uint64_t heard_ns_ = 0;
  bool doubts_map_ = false;
};

}  // namespace azimuth::shards
