// Simulates an operator who runs `azimuth leave`, and checks the outcome. The nodes' part, and
// their jobs at Redis, are the product's code. Owned by one simulation.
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

  // Call at most once in a run. After a refusal, the operator tries a few more times.
  void begin(std::size_t machine);
  bool under_way() const { return attempts_left_ > 0; }

  // A node has saved these bytes as its leave.state.
  void on_state(const std::string& bytes);
  void on_redis_gone();
  // Notes that this machine may have lost the key that encrypts the operator's masterauth.
  void excuse_login(std::size_t machine) { keyless_.insert(machine); }
  // Whether some node has saved the decision to leave, which dissolves the cluster.
  bool has_left() const { return !primary_.empty(); }
  // Whether the cluster is stuck without a leader because `machine` is down, and a node has pledged
  // to wait for that machine's decision on leaving.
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
  bool redis_died_ = false;  // a Redis died after begin(), so an operator may have to finish
  std::string primary_;
  std::vector<std::string> replicas_;
  std::set<std::size_t> keyless_;
};

}  // namespace azimuth::sim
