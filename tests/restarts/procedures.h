// Defines the procedures, such as a failover or a switchover, that this test interrupts with a
// restart at every step. Also names the nodes of the test's clusters.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "tests/health/leadership_world.h"

namespace azimuth::restarts {

using test::Words;
using test::World;

// Each cluster has at least these two members, and begins with kPrimary as its primary.
inline constexpr const char* kPrimary = "a1";
inline constexpr const char* kReplica = "b2";
// The id of the witness, a node that votes but has no Redis.
inline constexpr const char* kWitness = "w";

// A scripted scenario: a failure or an operator's command, and the actions that follow it. A
// Procedure keeps state, so each run needs a new object.
class Procedure {
 public:
  virtual ~Procedure() = default;

  // Takes the next step, if one is due, and returns whether the procedure has reached its goal. The
  // first call begins the procedure. If a restart has interrupted an operator's command, a later
  // call may repeat the command, as a real operator would.
  virtual bool advance(World& world) = 0;
  // Whether clients write during the procedure.
  virtual bool has_writers() const { return true; }
  // Called at the end of the run, once the cluster has recovered. `disturbed` is true if the run
  // injected a restart.
  virtual void check_result(World& /*world*/, bool /*disturbed*/) const {}
};

struct NamedProcedure {
  const char* name;
  std::unique_ptr<Procedure> (*make)();
  // The member that loses its vote or its in-memory data through the procedure itself, even without
  // an injected restart. Empty if there is no such member.
  std::string harmed;
};
const std::vector<NamedProcedure>& procedures();

}  // namespace azimuth::restarts
