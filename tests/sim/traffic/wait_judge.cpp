#include "tests/sim/traffic/wait_judge.h"

#include <algorithm>

#include "tests/sim/simulation.h"

namespace azimuth::sim {
namespace {

// How far a resent command's timeout may exceed the time that was really left. The simulated clocks
// drift by up to 1 %, and azimuth measures time in whole milliseconds.
constexpr Time kTimeoutSlack = ms(25);

}  // namespace

void WaitJudge::on_command(std::size_t machine, WriteId id, Time timeout) {
  // Skip the check in a Redis Cluster, where azimuth does not promise to hide a change of the
  // primary (invariant I16).
  if (simulation_.server(machine).sharding != nullptr) return;
  const std::optional<Time> left = waits_[id].left;
  if (!left || (timeout != 0 && timeout - kTimeoutSlack <= std::max<Time>(*left, 0))) return;
  simulation_.fail(machine, "I16",
                   "command " + std::to_string(id) + " blocks again for " +
                       std::to_string(timeout / 1000) + " ms, and had " +
                       std::to_string(*left / 1000) + " left");
}

void WaitJudge::on_read(std::size_t machine, WriteId id, std::size_t after) {
  Wait& wait = waits_[id];
  const std::size_t before = std::exchange(wait.after, after).value_or(after);
  if (!wait.every_entry || after <= before) return;
  simulation_.fail(machine, "I16",
                   "XREAD " + std::to_string(id) + " misses entry " + std::to_string(before + 1));
}

}  // namespace azimuth::sim
