// An obstacle is an injected reason for a healthy simulated Redis to refuse a command, such as
// -BUSY, -OOM or a revoked permission. An obstacle may begin or end between any two commands, even
// inside a transaction that was sent in one piece.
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
  // Redis does not know EXEC. Unlike other refusals of EXEC, this leaves the transaction open.
  kExecRenamed,
};

// A callback that returns whether the given obstacle makes Redis refuse `command` now.
using Obstacles = std::function<bool(Obstacle, const std::vector<std::string>& command)>;

// In half of the runs, switches random obstacles on and off until `wanted` returns false. If
// `revokes` is set, the obstacles include revoked ACL permissions.
void draw_obstacles(Simulation& simulation, bool revokes, std::function<bool()> wanted);

// Whether a server has given this error because of an obstacle.
bool is_from_obstacle(const Simulation& simulation, std::string_view error);

}  // namespace azimuth::sim
