// Connects a node's Group (the object that runs its part of the cluster protocol) to the worker
// threads, through their mailboxes. GroupWiring gives the workers each new topology (the list of
// members and the current primary), and has a worker send the Group's requests to other nodes. It
// also coordinates the workers in switchovers, full syncs and replication (proxy/peer/tunnel.h),
// and gives both sides the node's settings with the cluster's values (conf/cluster_values.h).
//
// Invariant: during a switchover, each worker reports when it has no write in flight.
// Group::on_drained() is called only after all workers have reported in that same switchover. Owned
// by the control thread; destroy this object after the workers end.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "proxy/control/quiet_workers.h"
#include "proxy/data/process.h"
#include "proxy/group/group.h"
#include "proxy/group/replication/syncs.h"

namespace azimuth {

// Returns the settings for connections to other nodes. The caller adds the certificates.
LinkSettings link_settings(const Settings& settings, const Membership& membership);

class GroupWiring {
 public:
  struct Hooks {
    // Called when the topology changes. The hook must pass the topology on to the workers by
    // calling mail_topology().
    std::function<void(const std::shared_ptr<const Topology>&)> on_topology;
    // Called when the cluster's part of /status has changed.
    std::function<void()> on_news;
    // Called when the cluster changes the password with which azimuth logs in to Redis.
    std::function<void(const std::string& password)> on_password;
    // Called when periodic work can share a wake-up (health/base/beat.h).
    std::function<void(Instant now)> on_beat = [](Instant) {};
    // Called when settings() has changed.
    std::function<void()> on_settings = [] {};
    // Called when all workers use `settings`, which is or was settings().
    std::function<void(const std::shared_ptr<const Settings>& settings)> on_in_force =
        [](const auto&) {};
  };

  // Installs the cluster's callbacks in `process`. Requires that `process.link` and
  // `process.post_to_control` are set. The workers need not exist until the group starts.
  GroupWiring(uv_loop_t* loop, Process& process, const Settings& settings, Membership membership,
              Hooks hooks);

  // Opens the group, and takes up the cluster's values that the node has saved. Create the workers
  // afterwards, with settings(). An error means that the node cannot start.
  Outcome open();
  // Replaces the node's own settings, as after a reload.
  void set_own(Settings own);
  // The node's own settings, with the cluster's values where it has none.
  const std::shared_ptr<const Settings>& settings() const { return settings_; }

  Group& group() { return group_; }
  void on_probe(const RedisProbe& probe);  // call about once a second
  const Syncs& syncs() const { return syncs_; }

  // Sends the group's topology to the workers, with the address of the local Redis.
  void mail_topology(const SocketAddress& redis);
  // Pipes the socket `fd` to the Redis of `node`; closes `fd` on failure. Any thread may call this.
  void pipe_to(int fd, const SocketAddress& address, const std::string& node, std::uint64_t epoch,
               StreamKind kind) const;
  // Updates the state of full syncs, and retries a replication tunnel (see mail_first()) that
  // failed to open. Call once a second.
  void on_tick();

 private:
  Group::Hooks group_hooks();
  ConfigKeeper::Hooks config_hooks();
  void serve_workers();
  void combine_settings();

  void post(std::function<void()> task) const { process_.post_to_control(std::move(task)); }
  // Posts `task` to worker 0, and returns false if that worker has ended. Worker 0 has two special
  // duties. It sends the control thread's requests to other nodes, and it runs the tunnel, which is
  // the loopback port through which the local Redis replicates from another node.
  bool mail_first(std::function<void(Worker&)> task) const;

  void on_worker_quiet(unsigned index, std::uint64_t hand_over);
  void want_tunnel(std::uint64_t epoch);
  void on_sync(const SyncNews& news);
  void mail_relay(const CopyQueue::Outbox::Send& order) const;

  Process& process_;
  const Hooks hooks_;
  Settings own_;
  std::shared_ptr<const Settings> settings_;
  Syncs syncs_;
  Group group_;

  QuietWorkers quiet_;
  // True if the last topology sent to the workers was part of a switchover that pauses writes.
  bool holding_ = false;
  SocketAddress redis_;  // the local Redis's address, as last sent to the workers
  // The epoch for which worker 0 was last asked to open a replication tunnel.
  std::uint64_t tunnel_wanted_ = 0;
  // The epoch of a replication tunnel that failed to open, or 0. on_tick() retries that tunnel.
  std::uint64_t tunnel_to_retry_ = 0;
};

}  // namespace azimuth
