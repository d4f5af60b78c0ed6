// Starts and stops the Redis of one member, as the one who runs it does (RunBy):
// - Azimuth, as in proxy/control/redis. A replica that has stopped in order starts parked. A Redis
//   that must load its snapshot gets its AOF afterwards. Redis never outlives azimuth.
// - The chart. When a whole pod starts, its init container may make the snapshot the AOF.
// - An operator, who starts Redis with the files that it has.
//
// Invariant: the product's choose_start_file() chooses the file. Owned by one simulation.
#pragma once

#include <cstddef>
#include <cstdint>

#include "health/operations/start_file.h"
#include "tests/sim/redis_server.h"

namespace azimuth::sim {

class World;

struct StartCounts {
  std::uint64_t parked = 0;
  std::uint64_t before_aof = 0;  // parked or not, the AOF was to be switched on after the load
  std::uint64_t snapshot_as_aof = 0;
};

class RedisStarter {
 public:
  RedisStarter(World& world, std::size_t machine) : world_(world), machine_(machine) {}

  // Starts Redis unless it runs. Call this before azimuth starts, if that is to start too.
  void start_machine();
  // Starts Redis alone, unless it runs or only a stopped azimuth could start it.
  void restart_redis();
  // Ends Redis in order, after azimuth has stopped.
  void stop_redis();
  void on_azimuth_killed();

  // The next start of the whole machine has `appendonly yes`. Not for RunBy::kOperator.
  void add_aof() { adds_aof_ = true; }
  // Whether Redis runs, and its AOF is yet to be switched on.
  bool awaits_aof() const;
  // How long after a start the AOF stays off, at least.
  Time aof_comes_after = 0;

 private:
  RedisServer& server() const;
  StartChoice choose(Starter starter);
  void start_by_azimuth();
  void prepare_pod();
  void supervise(Time aof_due);

  World& world_;
  std::size_t machine_;
  bool adds_aof_ = false;
};

}  // namespace azimuth::sim
