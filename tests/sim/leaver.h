// Simulates an operator who runs `azimuth leave`, which dissolves the cluster into a plain Redis
// primary with replicas, and checks the outcome. Only the operator is simulated. The nodes run the
// product's code, including the jobs that reconfigure Redis.
// Owned by one simulation.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "health/operations/leave.h"
#include "tests/sim/scheduler.h"

namespace azimuth::sim {

class Stage;
class World;

class Leaver {
 public:
  explicit Leaver(World& world) : world_(world) {}

  // Runs `azimuth leave` at the node on `machine`. If the cluster refuses, the operator tries
  // again, up to three attempts in all. Call at most once in a run.
  void begin(std::size_t machine);
  bool under_way() const { return attempts_left_ > 0; }

  // Call when a node has saved its file leave.state. `bytes` is the file's content.
  void on_state(const std::string& bytes);
  void on_redis_gone();
  // Azimuth keeps Redis's original `masterauth` in encrypted form, to restore it on leaving. This
  // call records that `machine` may have lost the encryption key. judge() then accepts an empty
  // `masteruser` and `masterauth` at that machine's Redis.
  void excuse_login(std::size_t machine) { keyless_.insert(machine); }
  // Whether some node has saved the decision to leave, which dissolves the cluster.
  bool has_left() const { return !primary_.empty(); }
  // Returns whether the cluster has no leader because it is waiting for `machine`, which is down.
  // During `azimuth leave`, the other nodes promise to wait until the primary has decided whether
  // to dissolve the cluster. They are stuck if `machine` was that primary.
  bool awaits(std::size_t machine) const;

  // Checks the outcome, once the faults have ended. Returns true if the cluster is dissolved.
  bool judge(Stage& stage);

 private:
  void ask(std::uint64_t id);
  void judge_redis(std::size_t machine);

  World& world_;
  std::size_t machine_ = 0;
  unsigned attempts_left_ = 0;
  std::uint64_t attempt_ = 0;
  Time give_up_ = 0;
  bool begun_ = false, all_refused_ = true;
  // Whether a Redis has died since begin(). If so, `leave` is not required to complete, because an
  // operator may have to finish it by hand.
  bool redis_died_ = false;
  std::string primary_;
  std::vector<std::string> replicas_;
  std::set<std::size_t> keyless_;
};

}  // namespace azimuth::sim
