// Scenarios in which a member stays away after a power cut. The others must go on without it if
// little is at stake, and must wait if it may alone hold a `quorum` write.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <vector>

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

std::vector<Scenario> absence_scenarios();

// The plans and steps that return_scenarios.cpp shares.
namespace absence {

using Machines = std::set<std::size_t>;

enum class Shape : std::uint8_t { kFive, kThree, kTwoAndAWitness };
void give_shape(Plan& plan, Shape shape);
// In these plans the seed chooses the shape. Only the last has no `quorum` writes.
void everysec(Plan& plan, Random& random);
void always(Plan& plan, Random& random);
void async_only(Plan& plan, Random& random);

// Waits until all machines vote, and until each file has some writes. A witness comes last.
std::optional<Stage::Cast> settled_cast(Stage& stage);
// Draws one member, or up to two of five. The leader is among them more often than not.
Machines draw_absent(World& world, const Stage::Cast& cast);
void cut_power(World& world, const std::vector<std::size_t>& machines);
// The leader's file happens to keep every write. The other files may lose their last second.
void cut_all_power(World& world, const Stage::Cast& cast);
// A power cut alone sometimes spares what was not synced.
void lose_unsynced(World& world, const std::vector<std::size_t>& machines);
// Also stops the clients' writes.
void start_without(Stage& stage, const Machines& absent);
bool elects_within(Stage& stage, Time within);
void fail_as_stuck(World& world);
void expect_to_go_on(Stage& stage, Time within);
void expect_to_wait(Stage& stage, Time how_long);
void let_all_return(Stage& stage);

}  // namespace absence

}  // namespace azimuth::sim
