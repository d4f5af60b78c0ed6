// Reasons for which the simulated servers refuse a command although their state is in order. Each
// may begin or end between any two commands, so also inside a transaction that was sent whole.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace azimuth::sim {

class Simulation;

enum class Obstacle : std::uint8_t {
  kBusy,  // A script keeps Redis busy. Only EXEC and commands with keys are refused.
  kOutOfMemory,
  kExecRevoked,
  kKeysRevoked,
  kMultiRevoked,
  kLoading,
  kFenced,
  kExecRenamed,  // the only refusal of EXEC that leaves the transaction open
};

// A callback that returns whether the given obstacle makes Redis refuse `command` now.
using Obstacles = std::function<bool(Obstacle, const std::vector<std::string>& command)>;

// In half of the runs, switches random obstacles on and off until `wanted` returns false. If
// `revokes` is set, the obstacles include revoked ACL permissions.
void draw_obstacles(Simulation& simulation, bool revokes, std::function<bool()> wanted);

// Whether a server has given this error because of an obstacle.
bool is_from_obstacle(const Simulation& simulation, std::string_view error);

}  // namespace azimuth::sim
