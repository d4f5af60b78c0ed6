// An azimuth process as proxy/control/run.cpp puts it together: the real workers and, in front of
// a followed group or a Redis Cluster, the real watcher of those servers. In its own cluster a Node
// takes the control thread's place.
//
// Destroying it is `kill -9`.
#pragma once

#include <memory>

#include "proxy/base/event_loop.h"
#include "proxy/control/quiet_workers.h"
#include "proxy/data/worker.h"
#include "proxy/group/follow/followed.h"
#include "tests/sim/os/program.h"
#include "tests/sim/simulation.h"

namespace azimuth::sim {

// One or two workers, a client port, and limits so low that a few megabytes reach them.
Settings draw_settings(Simulation& simulation, std::size_t machine);

class AzimuthProcess {
 public:
  // It is a member of a cluster if `settings` have a `peer`.
  AzimuthProcess(Simulation& simulation, std::size_t machine, NodeClock clock,
                 Standstill& standstill, const Settings& settings);
  ~AzimuthProcess();

  // Before it is destroyed: nobody will hear that its connections have ended.
  void lose_machine() { program_.kill(true); }
  // What its threads share.
  azimuth::Process& shared() { return shared_; }
  void set_topology(std::shared_ptr<const Topology> topology);
  // As proxy/control does with an offset that the primary's node has announced.
  // As the watch of a single Redis does when it has found that process.
  void name_redis(const std::string& run_id);
  void on_announced(Position position);
  // A hand-over is under way, and no worker has anything in flight.
  bool quiet() const;

  // A worker has become quiet.
  std::function<void()> on_quiet = [] {};

 private:
  void join_cluster();
  void watch_servers();
  void start_workers();
  bool all_reported() const;

  Program program_;
  const std::shared_ptr<const Settings> settings_;
  azimuth::Process shared_;
  std::shared_ptr<const Topology> topology_ = std::make_shared<const Topology>();
  SocketAddress redis_;
  QuietWorkers quiet_;
  // The control thread, if there is a `followed_`.
  std::unique_ptr<EventLoop> control_;
  Mailbox<> control_mail_;
  std::unique_ptr<Followed> followed_;
};

}  // namespace azimuth::sim
