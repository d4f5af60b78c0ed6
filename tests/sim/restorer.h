// Simulates the thread that carries out `azimuth restore` (proxy/backup/take_restore.cpp). The
// Restorer makes the same calls as that thread to the node's real Group (membership and elections),
// and loads a backup into the simulated Redis. Loading sometimes fails on purpose. If the node's
// process ends, the restore is abandoned.
// Owned by one simulation.
#pragma once

#include <cstdint>
#include <string>

#include "tests/sim/fake_redis.h"

namespace azimuth {
class Group;
}

namespace azimuth::sim {

class World;

class Restorer {
 public:
  explicit Restorer(World& world) : world_(world) {}

  // Starts a restore at the node on `machine`. Call at most once in a run.
  void begin(std::size_t machine);
  bool under_way() const { return step_ != Step::kIdle; }

 private:
  enum class Step : std::uint8_t { kIdle, kStepDown, kReserve, kFence, kLoad, kElection, kCopies };

  void poll();
  void take_step(Group& group);
  void load();
  void await_load(Group& group);
  void enter(Step step);
  void end(Group& group, const std::string& how);

  World& world_;
  std::size_t machine_ = 0;
  // These identify the azimuth process and the Redis process that do the restore, so that a restart
  // of either is noticed.
  std::uint64_t boot_ = 0, redis_ = 0;
  Step step_ = Step::kIdle;
  Time since_ = 0;
  Snapshot backup_;
};

}  // namespace azimuth::sim
