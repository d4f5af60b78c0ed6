// A simulated azimuth process, assembled from the product's code as in proxy/control/run.cpp. The
// process has the real workers, which serve clients, and a control thread. In a node of azimuth's
// own cluster, the control thread runs the real Group (membership and elections). In front of a
// Redis Cluster or a followed group, that thread runs the real code that tracks the servers' roles.
// A followed group is a primary with replicas whose failovers azimuth does not manage.
// Destroying the object simulates `kill -9`.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "conf/settings.h"
#include "proxy/base/event_loop.h"
#include "proxy/base/mailbox.h"
#include "proxy/control/group_wiring.h"
#include "proxy/data/process.h"
#include "proxy/group/follow/followed.h"
#include "tests/sim/os/program.h"
#include "tests/sim/simulation.h"

namespace azimuth::sim {

// Returns settings with one or two workers (chosen at random), a client port, and buffer limits so
// low that a few megabytes reach them.
Settings draw_settings(Simulation& simulation, std::size_t machine);

class AzimuthProcess {
 public:
  AzimuthProcess(Simulation& simulation, std::size_t machine, NodeClock clock,
                 Standstill& standstill, const Settings& settings);
  ~AzimuthProcess();

  // Starts as a proxy for a single Redis, a followed group or a Redis Cluster.
  void start();
  // Starts as a node of azimuth's own cluster, with program().disk as its data_dir. `on_turn` is
  // called after each iteration of the control thread's loop. Returns an error if the node cannot
  // start. `expects_aof`: see Group::expect_aof().
  Outcome start_node(const KeyList& keys, bool expects_aof, std::function<void()> on_turn);

  Program& program() { return program_; }
  // The state that the process's threads share.
  azimuth::Process& shared() { return shared_; }
  // Returns this node's Group, or null unless start_node() has succeeded.
  Group* group() { return wiring_ ? &wiring_->group() : nullptr; }
  GroupWiring& wiring() { return *wiring_; }  // only if there is a Group
  // The changes of primary that this process has seen in a followed group or a Redis Cluster.
  std::vector<history::Record> seen_history();
  // Runs `task` on the control thread, at once.
  void call(const std::function<void()>& task);
  void keep_control_busy(Time until);

  // Tells the workers the run_id of Redis, when azimuth proxies a single Redis. The product does
  // the same once it has identified the Redis process.
  void name_redis(const std::string& run_id);

 private:
  void open_control();
  void watch_servers();
  void start_workers();
  void set_topology(std::shared_ptr<const Topology> topology);

  Program program_;
  std::shared_ptr<const Settings> settings_;  // those with which the workers start
  azimuth::Process shared_;
  std::shared_ptr<const Topology> topology_;
  SocketAddress redis_;

  // The control thread's event loop. It is null when azimuth proxies a single Redis.
  std::unique_ptr<EventLoop> control_;
  Mailbox<> control_mail_;
  Timer tick_;
  std::unique_ptr<Followed> followed_;
  std::unique_ptr<GroupWiring> wiring_;
};

}  // namespace azimuth::sim
