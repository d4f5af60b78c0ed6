// An azimuth process as proxy/control/run.cpp puts it together: the real workers and, on the
// control thread, the real Group, or the real watcher of a followed group or a Redis Cluster.
//
// Destroying it is `kill -9`.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "conf/settings.h"
#include "proxy/base/event_loop.h"
#include "proxy/base/mailbox.h"
#include "proxy/control/group_wiring.h"
#include "proxy/data/process.h"
#include "proxy/group/follow/followed.h"
#include "tests/sim/os/program.h"
#include "tests/sim/simulation.h"

namespace azimuth::sim {

// One or two workers, a client port, and limits so low that a few megabytes reach them.
Settings draw_settings(Simulation& simulation, std::size_t machine);

class AzimuthProcess {
 public:
  AzimuthProcess(Simulation& simulation, std::size_t machine, NodeClock clock,
                 Standstill& standstill, const Settings& settings);
  ~AzimuthProcess();

  // In front of servers that are no cluster of azimuth's.
  void start();
  // As a node of a cluster, with program().disk as its data_dir. `on_turn` is called after each
  // turn of the control thread. An error means that the node does not start.
  Outcome start_node(const KeyList& keys, std::function<void()> on_turn);

  Program& program() { return program_; }
  // What its threads share.
  azimuth::Process& shared() { return shared_; }
  // Null unless start_node() has succeeded.
  Group* group() { return wiring_ ? &wiring_->group() : nullptr; }
  // Runs `task` on the control thread, at once.
  void call(const std::function<void()>& task);
  void keep_control_busy(Time until);

  // As the watch of a single Redis does when it has found that process.
  void name_redis(const std::string& run_id);

 private:
  void open_control();
  void watch_servers();
  void start_workers();
  void set_topology(std::shared_ptr<const Topology> topology);

  Program program_;
  const std::shared_ptr<const Settings> settings_;
  azimuth::Process shared_;
  std::shared_ptr<const Topology> topology_;
  SocketAddress redis_;

  // The control thread, except in front of a single Redis.
  std::unique_ptr<EventLoop> control_;
  Mailbox<> control_mail_;
  Timer tick_;
  std::unique_ptr<Followed> followed_;
  std::unique_ptr<GroupWiring> wiring_;
};

}  // namespace azimuth::sim
