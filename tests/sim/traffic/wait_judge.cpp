#include "tests/sim/traffic/wait_judge.h"

#include <algorithm>

#include "tests/sim/simulation.h"

namespace azimuth::sim {
namespace {

// Clocks are up to 1 % off, and count whole milliseconds.
constexpr Time kTimeoutSlack = ms(25);

}  // namespace

void WaitJudge::on_command(std::size_t machine, WriteId id, Time timeout) {
  // I16 is not promised for a Redis Cluster.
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
