// The operator who elects by force: when one may be needed, and what that one does.
#pragma once

#include <cstddef>
#include <optional>

#include "tests/sim/world.h"

namespace azimuth::sim {

// Whether the run is in one of the cases that README.md leaves to an operator. All nodes run.
bool may_need_force(const World& world);

// The member that the status of a node without a primary advises to elect.
std::optional<std::size_t> advised_member(const World& world);

// Elects the advised member, or else the fullest one that the group accepts. False: afterwards the
// nodes that run are still not whole.
bool force_an_election(World& world);

}  // namespace azimuth::sim
