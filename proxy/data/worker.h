// One thread of the data path, and what everything on it shares: the loop, the clock, the settings,
// the receive block. It owns its listeners, its Clients, its Backend and its Peers.
//
// In a turn of the loop, ready sockets are read: requests go into upstream queues, and replies
// straight to clients' sockets. Before the loop sleeps, end_turn() writes each queue once.
//
// Invariant: other threads call only post(), post_quietly(), wake() and the const metrics().
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <random>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/settings.h"
#include "proxy/base/clock.h"
#include "proxy/base/event_loop.h"
#include "proxy/base/mailbox.h"
#include "proxy/base/metrics.h"
#include "proxy/base/slowlog.h"
#include "proxy/data/backend.h"
#include "proxy/data/clients/audit.h"
#include "proxy/data/clients/clients.h"
#include "proxy/data/clients/drain.h"
#include "proxy/data/clients/monitors.h"
#include "proxy/data/clients/sampler.h"
#include "proxy/data/front.h"
#include "proxy/data/peers.h"
#include "proxy/data/process.h"
#include "proxy/data/shard_path.h"
#include "proxy/net/acceptor.h"
#include "proxy/net/splice.h"
#include "proxy/redis/copy_budget.h"
#include "router/extra_commands.h"

namespace azimuth {

class Worker {
 public:
  Worker(Process& process, unsigned index, std::shared_ptr<const Settings> settings,
         std::shared_ptr<const Topology> topology, const SocketAddress& redis_address);
  Worker(const Worker&) = delete;
  Worker& operator=(const Worker&) = delete;
  static Worker& of(const Wire& wire) {
    return *static_cast<Worker*>(EventLoop::owner_of(wire.loop()));
  }

  // --- life cycle
  // Before run(). Takes over a listening socket; `index` is its place in Settings::listen.
  void add_listener(int fd, size_t index, std::unique_ptr<Front> front);
  // Before run(), in front of a Redis Cluster.
  void set_shards(std::unique_ptr<ShardPath> shards) { shards_ = std::move(shards); }
  // Runs the loop until stop() has finished. Without a `ring` it uses epoll alone.
  void run(IoRing* ring = nullptr);
  // Accepts no more clients, and ends the loop when the last one has gone.
  void stop();
  // No more requests are read.
  bool draining() const { return drain_.closing(); }

  // --- from other threads
  // Runs `task` on this worker's thread. False: the worker has ended, and the task will not run.
  bool post(Mailbox<Worker>::Task task) { return mailbox_.post(std::move(task)); }
  // Runs `task` by the next tick, without a wake-up of its own.
  void post_quietly(Mailbox<Worker>::Task task) { mailbox_.post_quietly(std::move(task)); }
  // An offset that this worker is waiting for has been reached.
  void wake() { mailbox_.wake(); }
  const WorkerMetrics& metrics() const { return metrics_; }

  // --- news from the control thread, by post()
  // Every later request has the new levels, unless its client has chosen for itself. That includes
  // the durability of other nodes' writes at this node's primary (proxy/peer/quorum_guard.h).
  void apply_settings(std::shared_ptr<const Settings> settings);
  void set_extra_commands(std::shared_ptr<const ExtraCommands> commands) {
    extra_commands_ = std::move(commands);
  }

  // --- its parts
  Clients& clients() { return clients_; }
  Client* client(ClientRef ref) { return clients_.find(ref); }
  Parking& parking() { return parking_; }
  Backend& backend() { return backend_; }
  Peers& peers() { return peers_; }
  Drain& drain() { return drain_; }
  Sampler& sampler() { return observers_.sampler; }
  Audit& audit() { return observers_.audit; }
  Monitors& monitors() { return observers_.monitors; }
  // Null unless it stands in front of a Redis Cluster.
  ShardPath* shards() { return shards_.get(); }

  // --- the thread's context
  Process& process() { return process_; }
  unsigned index() const { return index_; }
  EventLoop* loop() { return &loop_; }
  const Settings& settings() const { return *settings_; }
  // What the server in use has beyond the command table; null until it has said.
  const ExtraCommands* extra_commands() const { return extra_commands_.get(); }
  // Both clocks are monotonic and stand still during a turn. now_us() wraps after 71 minutes.
  uint64_t now_ms() const { return loop_.now_ms(); }
  uint32_t now_us() {
    if (!std::exchange(turn_timed_, true)) turn_us_ = static_cast<uint32_t>(monotonic_ns() / 1000);
    return turn_us_;
  }
  uint64_t random() { return random_(); }
  ReceiveBuffer& receive_buffer() { return receive_buffer_; }
  SplicePipe& splice() { return splice_; }
  CopyBudget& copy_budget() { return copy_budget_; }
  // Whether a copy can be kept of so many further bytes of the client's requests.
  bool can_keep(ClientRef client, size_t bytes) const {
    return bytes <= copy_budget_.room(client.index);
  }
  WorkerMetrics& metrics() { return metrics_; }
  // `row` is null for an unknown command.
  void record_command(const CommandRow* row, CommandRoute route) {
    metrics_.count_command(row != nullptr ? row->id : kExtraCommandId, route);
  }
  Slowlog& slowlog() { return slowlog_; }
  void record_slow(const Client& client, const Entry& entry, uint32_t took_us);

 private:
  // A listening socket, and the front that its clients speak.
  struct Listener {
    std::unique_ptr<Front> front;
    Acceptor acceptor;
  };
  // The parts that tell operators what clients do.
  struct Observers {
    explicit Observers(Worker& worker) : sampler(worker), audit(worker), monitors(worker) {}
    Sampler sampler;
    Audit audit;
    Monitors monitors;
  };

  void end_turn();
  void on_tick();
  void on_mail();
  void end();

  Process& process_;
  const unsigned index_;
  std::shared_ptr<const Settings> settings_;
  std::shared_ptr<const ExtraCommands> extra_commands_;
  WorkerMetrics metrics_;
  Slowlog slowlog_;
  uint32_t slowlog_budget_ = kSlowlogEntriesPerTickMax;
  std::mt19937_64 random_{std::random_device{}()};
  ReceiveBuffer receive_buffer_;
  SplicePipe splice_;
  CopyBudget copy_budget_;

  EventLoop loop_{this};  // before the parts that use it, so that it ends after them
  Timer tick_{&loop_, [this] { on_tick(); }};
  Mailbox<Worker> mailbox_;
  uint32_t turn_us_ = 0;
  bool turn_timed_ = false;
  bool ended_ = false;

  std::vector<std::unique_ptr<Listener>> listeners_;
  Observers observers_{*this};
  Clients clients_{*this};
  Parking parking_{*this};
  Backend backend_;
  Peers peers_{*this};
  Drain drain_{*this};
  std::unique_ptr<ShardPath> shards_;
};

// Asks all workers of the process, for example about a client that any of them may have.
// Runs `ask` on each worker's thread, where it must call `tell` exactly once, now or later. `done`
// runs later, on the thread of `worker`, with what all have told.
using Tell = std::function<void(std::string_view found)>;
using Ask = std::function<void(Worker& worker, const Tell& tell)>;
void gather_from_workers(Worker& worker, const Ask& ask, std::function<void(std::string all)> done);

}  // namespace azimuth
