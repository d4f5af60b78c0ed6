#include "tests/sim/traffic/obstacles.h"

#include "tests/sim/simulation.h"

namespace azimuth::sim {
namespace {

void change_obstacles(Simulation& simulation, bool revokes, std::function<bool()> wanted) {
  Random& random = simulation.random;
  const bool had_some = std::exchange(simulation.obstacles, nullptr) != nullptr;
  if (!wanted()) return;
  if (!had_some && random.chance(0.3)) {
    std::vector<Obstacle> all = {Obstacle::kBusy, Obstacle::kOutOfMemory};
    if (revokes)
      all.insert(all.end(),
                 {Obstacle::kExecRevoked, Obstacle::kKeysRevoked, Obstacle::kMultiRevoked});
    const Obstacle one = random.pick(all), other = random.pick(all);
    const double share = random.chance(0.5) ? 1 : 0.3;
    simulation.obstacles = [&random, one, other, share](Obstacle each, const auto&) {
      return (each == one || each == other) && random.chance(share);
    };
  }
  simulation.scheduler.after(random.between(ms(1), ms(500)),
                             [&simulation, revokes, wanted = std::move(wanted)] {
                               change_obstacles(simulation, revokes, wanted);
                             });
}

}  // namespace

void draw_obstacles(Simulation& simulation, bool revokes, std::function<bool()> wanted) {
  if (simulation.random.chance(0.5)) change_obstacles(simulation, revokes, std::move(wanted));
}

bool is_from_obstacle(const Simulation& simulation, std::string_view error) {
  return simulation.obstacle_errors.contains(std::string(error));
}

}  // namespace azimuth::sim
