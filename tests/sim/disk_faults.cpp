// Faults whose outcome depends on the contents of the disks: orderly stops, all machines going down
// at once, and files that are replaced by older copies.
#include <algorithm>

#include "tests/sim/faults.h"

namespace azimuth::sim {

namespace {

constexpr Time kStepDownWithin = seconds_of(2), kDepartWithin = seconds_of(1);

}  // namespace

void Faults::stop_in_order(const std::vector<std::size_t>& machines, Time down, RedisEnd end) {
  const auto wait_for_all = [&](Time within, bool (Node::*is_done)() const) {
    const auto done = [&](std::size_t each) { return (world_.node(each).*is_done)(); };
    world_.wait_for(within, [&] { return std::ranges::all_of(machines, done); });
  };
  for (const std::size_t machine : machines) world_.node(machine).prepare_to_stop();
  wait_for_all(kStepDownWithin, &Node::has_stepped_down);
  for (const std::size_t machine : machines) world_.node(machine).depart();
  wait_for_all(kDepartWithin, &Node::has_departed);
  for (const std::size_t machine : machines) {
    world_.node(machine).exit();
    if (end == RedisEnd::kKilled) {
      world_.server(machine).kill();
    } else if (end == RedisEnd::kSaves || world_.server(machine).run_by() == RunBy::kAzimuth) {
      world_.starter(machine).stop_redis();
    }
    restart_after(world_.random.between(down / 2, down), machine);
  }
}

void Faults::end_all(End how, Time down) {
  std::vector<std::size_t> all;
  for (std::size_t machine = 0; machine < world_.size(); ++machine) {
    if (world_.node(machine).running()) all.push_back(machine);
  }
  if (how == End::kInOrder) return stop_in_order(all, down, RedisEnd::kSaves);
  for (const std::size_t machine : all) {
    if (how == End::kPowerCut) {
      crash_machine(machine, world_.random.between(0, down), false);
    } else {
      world_.server(machine).kill();
      crash_node(machine, world_.random.between(0, down));
    }
  }
}

void Faults::any_restart() {
  Random& random = world_.random;
  const Time down = random.mostly_little(ms(20), seconds_of(3));
  if (random.chance(0.2)) return end_all(End::kInOrder, down);
  const std::size_t machine = a_machine();
  stop_in_order({machine}, down, RedisEnd::kSaves);
  if (!random.chance(0.3)) return;
  world_.pass(down + random.mostly_little(0, seconds_of(2)));
  any_of(machine, down);
}

Faults::Image Faults::image_of(std::size_t machine) const {
  return {world_.node(machine).disk().files(), world_.server(machine).disk()};
}

void Faults::put_back_disk(std::size_t machine, const Image& image, Time down) {
  crash_machine(machine, down, false);
  world_.trace(machine, "its disk is put back in time");
  world_.node(machine).set_files(image.node);
  world_.server(machine).set_disk(image.redis);
  world_.checker.on_disk_put_back(machine);
  world_.values.on_disk_put_back(machine);
}

void Faults::put_back_redis_files(std::size_t machine, const Image& image, Time down) {
  crash_machine(machine, down, false);
  world_.trace(machine, "its redis gets older files");
  world_.server(machine).set_disk(image.redis);
}

void Faults::lose_redis_files(std::size_t machine, Time down) {
  kill_redis(machine, down);
  world_.trace(machine, "its redis loses its files");
  world_.server(machine).lose_disk();
}

void Faults::take_images() {
  for (std::size_t machine = 0; machine < world_.size(); ++machine)
    images_[machine] = image_of(machine);
}

// Injects a random disk-related fault at `machine`. `alone` means that no other fault is under way.
// One of the faults rolls the whole disk back to an earlier image. No consensus protocol survives a
// voter that forgets its votes or the set of voters, so the rollback happens only in two safe
// cases:
// - The image has the node's current election state.
// - `alone` is set, the image lists the current voters, and there are at least two voters.
void Faults::any_of_disk(std::size_t machine, Time how_long, bool alone) {
  Node& node = world_.node(machine);
  const auto image = images_.find(machine);
  switch (world_.random.below(image == images_.end() ? 4 : 6)) {
    case 0:
      return stop_in_order({machine}, how_long, RedisEnd::kSaves);
    case 1:
      return stop_in_order({machine}, how_long, RedisEnd::kKilled);
    case 2:
      if (world_.plan.leases_differ) node.set_lease(draw_lease(world_.random));
      return stop_in_order({machine}, how_long, RedisEnd::kStays);
    case 3:
      return lose_redis_files(machine, how_long);
    case 4:
      return put_back_redis_files(machine, image->second, how_long);
    default: {
      const auto then = state_in(image->second.node), now = state_in(node.disk().files());
      const bool same_voters = then && now && then->electorate.voters == now->electorate.voters &&
                               now->electorate.voters.size() > 1;
      if (then == now || (alone && same_voters)) put_back_disk(machine, image->second, how_long);
    }
  }
}

void Faults::any_of_disks() {
  const Time how_long = world_.random.mostly_little(ms(20), seconds_of(8));
  switch (world_.random.below(8)) {
    case 0:
      return end_all(static_cast<End>(world_.random.below(3)), how_long);
    case 1:
      return take_images();
    case 2:
      return world_.server(a_machine()).save();
    default:
      return any_of_disk(a_machine(), how_long, false);
  }
}

}  // namespace azimuth::sim
