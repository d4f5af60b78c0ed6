// Gray faults, which degrade machines without stopping them: bad networks, too little CPU and slow
// disks.
#include <algorithm>
#include <array>

#include "tests/sim/faults.h"

namespace azimuth::sim {

namespace {

constexpr std::array<std::string_view, 6> kSicknessNames = {
    "delay", "loss", "short cuts", "too little CPU", "large packets vanish", "a thin line"};

}  // namespace

Faults::Sickness Faults::any_sickness() {
  return static_cast<Sickness>(world_.random.below(kSicknessNames.size()));
}

void Faults::sicken(const std::set<std::size_t>& machines, Sickness sickness, Time how_long) {
  for (const std::size_t machine : machines)
    world_.trace(machine, "is sick: " + std::string(name_of(kSicknessNames, sickness)));
  SickLine line{machines};
  switch (sickness) {
    case Sickness::kDelay:
      line.delay = world_.random.between(ms(50), ms(100));
      line.jitter = world_.random.between(0, ms(50));
      break;
    case Sickness::kLoss:
      line.loss = 0.1 + world_.random.unit() * 0.1;
      break;
    case Sickness::kShortCuts:
      line.cut_for = ms(600);
      line.cut_every = ms(2600);
      break;
    case Sickness::kStarved:
      for (const std::size_t machine : machines)
        starve(machine, std::min(world_.scheduler.now() + how_long, end_));
      return;
    case Sickness::kLargePackets:
      line.drops_large = true;
      break;
    case Sickness::kThinLine:
      line.bytes_per_second = 250'000;
      break;
  }
  mend_after(how_long,
             [this, number = world_.network.sicken(line)] { world_.network.cure(number); });
}

// Simulates a shortage of CPU until the time `until`. Azimuth is paused again and again, so that it
// runs for only a ninth of the time.
void Faults::starve(std::size_t machine, Time until) {
  const Time runs = world_.random.between(ms(15), ms(35));
  if (world_.scheduler.now() + 9 * runs > std::min(until, end_)) return;
  world_.node(machine).pause(world_.scheduler.now() + 8 * runs);
  mend_after(9 * runs, [this, machine, until] { starve(machine, until); });
}

std::set<std::size_t> Faults::zone_of(std::size_t machine) const {
  std::set<std::size_t> zone;
  for (std::size_t each = 0; each < world_.size(); ++each) {
    if (world_.node(each).setup().zone == world_.node(machine).setup().zone) zone.insert(each);
  }
  return zone;
}

void Faults::slow_disk(std::size_t machine, Time sync_takes, Time how_long) {
  world_.trace(machine, "an fsync takes " + std::to_string(sync_takes / ms(1)) + " ms");
  world_.node(machine).disk().sync_takes = sync_takes;
  mend_after(how_long, [this, machine] { world_.node(machine).disk().sync_takes = 0; });
}

void Faults::hang_disk(std::size_t machine, Time how_long) {
  world_.trace(machine, "disk hangs");
  world_.node(machine).disk().hangs_until = std::min(world_.scheduler.now() + how_long, end_);
}

void Faults::any_slow_disks(Time how_long) {
  const bool all = world_.random.chance(0.5);
  const std::size_t one = a_machine();
  for (std::size_t machine = 0; machine < world_.size(); ++machine) {
    if (all || machine == one) slow_disk(machine, world_.random.between(ms(10), ms(600)), how_long);
  }
}

// Gray faults last 2 to 20 s, so that the cluster has time to detect them and other faults overlap
// with them.
void Faults::any_gray() {
  Random& random = world_.random;
  const Time how_long = random.between(seconds_of(2), seconds_of(20));
  if (random.chance(0.4)) return any_slow_disks(how_long);
  const std::size_t machine = a_machine();
  if (random.chance(0.2)) return hang_disk(machine, how_long);
  const std::set<std::size_t> machines = random.chance(0.5) ? zone_of(machine) : std::set{machine};
  sicken(machines, any_sickness(), how_long);
}

}  // namespace azimuth::sim
