// Simulates operators who run `azimuth config set` and `unset` at any node. ValuesJudge is told of
// each request and its answer. No request is repeated.
// Owned by one simulation.
#pragma once

#include <cstddef>
#include <cstdint>

#include "conf/settings.h"

namespace azimuth::sim {

class World;

class ValuesOperator {
 public:
  explicit ValuesOperator(World& world) : world_(world) {}

  // Submits a change at that node. Returns its number for ValuesJudge::fate_of().
  std::size_t set(std::size_t machine, const ClusterValues& values);
  // Submits a random change at a random node, and sometimes a second one at once.
  void any();
  // Sends a write through that node, on a connection that has chosen no durability.
  void write(std::size_t machine);

 private:
  ClusterValues any_change();
  ClusterValues any_tuning();
  void watch(std::size_t change, std::size_t machine, std::uint64_t boot);

  World& world_;
};

}  // namespace azimuth::sim
