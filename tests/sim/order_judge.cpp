#include "tests/sim/order_judge.h"

#include <string>

#include "tests/sim/world.h"

namespace azimuth::sim {

void OrderJudge::on_client_write(std::size_t machine, WriteId id, std::uint64_t before) {
  check(machine, before);
  made_.insert(world_.server(machine).redis()->data().digest);
  ran_.push_back(id);
}

void OrderJudge::on_turn(std::size_t machine) {
  const GroupView& view = world_.node(machine).view();
  const FakeRedis* const redis = world_.server(machine).redis();
  if (view.leading && view.leader_ready && redis != nullptr) check(machine, redis->data().digest);
}

void OrderJudge::on_newest_leader(std::size_t machine, const DataSet& data) {
  if (world_.plan.merges()) return;
  for (const WriteId id : ran_) {
    if (!data.holds(id)) {
      lost_.insert(id);
    } else if (lost_.erase(id) != 0) {
      world_.say(machine, "leads with write " + std::to_string(id) + ", which had been lost");
      went_back_ = true;
    }
  }
}

void OrderJudge::check(std::size_t machine, std::uint64_t digest) {
  if (world_.plan.merges() || made_.contains(digest)) return;
  world_.fail(machine, "I20", "its data is not what clients' commands have made, in their order");
}

}  // namespace azimuth::sim
