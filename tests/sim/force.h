// Simulates an operator who forces an election, and decides when a run is allowed to need one.
#pragma once

#include <cstddef>
#include <optional>

#include "tests/sim/world.h"

namespace azimuth::sim {

// Whether the run is in one of the cases that README.md leaves to an operator. Call only while all
// nodes are running.
bool may_need_force(const World& world);

// Returns the member whose forced election is advised in a leaderless node's status, if any.
std::optional<std::size_t> advised_member(const World& world);

// Forces the election of the advised member. Without advice, tries the members in order of most
// data. Returns false if the running nodes still do not recover.
bool force_an_election(World& world);

}  // namespace azimuth::sim
