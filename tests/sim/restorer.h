// Stands in for the thread of `azimuth restore` (proxy/backup/take_restore.cpp): it takes the real
// Group through the same steps, and puts a backup into the simulated Redis. The load may fail, and
// the job ends with its node. Owned by one simulation.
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

  // Call at most once in a run.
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
  std::uint64_t boot_ = 0, redis_ = 0;  // the generations of the restoring node and its Redis
  Step step_ = Step::kIdle;
  Time since_ = 0;
  Snapshot backup_;
};

}  // namespace azimuth::sim
