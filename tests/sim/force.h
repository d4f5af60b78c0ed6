// Simulates an operator who forces an election, and decides when a run is allowed to need one.
#pragma once

#include <cstddef>
#include <optional>

#include "tests/sim/world.h"

namespace azimuth::sim {

// Returns whether the cluster has lost so much data or election state that it may stay without a
// leader until an operator forces an election. README.md lists the cases under "When an operator
// may be needed". Call only while all nodes are running.
bool may_need_force(const World& world);

// The status of a node without a leader may advise the operator to force the election of a certain
// member. Returns that member's machine, or nullopt if no node gives this advice.
std::optional<std::size_t> advised_member(const World& world);

// Forces the election of advised_member(). If there is none, tries each member in turn, starting
// with the one that holds the most writes. Returns false if the running nodes still do not recover.
bool force_an_election(World& world);

}  // namespace azimuth::sim
