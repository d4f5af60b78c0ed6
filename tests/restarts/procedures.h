// The clusters that the enumeration starts from, and the procedures that it interrupts.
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
// A node of this name has no Redis.
inline constexpr const char* kWitness = "w";

// A failure or an operator's command, and whatever must follow it. An object serves one run.
class Procedure {
 public:
  virtual ~Procedure() = default;

  // Takes the next step, if one is due, and returns whether the procedure has reached its goal. The
  // first call begins the procedure. An operator repeats a command that a restart has broken off.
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
  // The member that loses its vote or its in-memory data through the procedure, or empty.
  std::string harmed;
};
const std::vector<NamedProcedure>& procedures();

}  // namespace azimuth::restarts
