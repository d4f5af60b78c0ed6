#include "tests/sim/faults.h"

#include <algorithm>

namespace azimuth::sim {

void Faults::mend_after(Time how_long, std::function<void()> mend) {
  const Time now = world_.scheduler.now();
  const Time when = std::max(now, std::min(now + how_long, end_));
  world_.scheduler.at(when, [this, healed = healed_, mend = std::move(mend)] {
    if (healed == healed_) mend();
  });
}

void Faults::restart_after(Time down, std::size_t machine) {
  mend_after(down, [this, machine] { world_.start(machine); });
}

std::size_t Faults::a_machine() {
  // Leaders are where it hurts.
  if (const auto leader = world_.leader(); leader && world_.random.chance(0.4)) return *leader;
  return world_.random.below(world_.size());
}

void Faults::kill_redis(std::size_t machine, Time down) {
  if (!world_.member(machine)) return;
  // The workers may learn of it well before the control thread.
  const Time late = world_.random.between(0, world_.random.chance(0.2) ? ms(60) : ms(3));
  world_.node(machine).keep_control_busy(world_.scheduler.now() + late);
  world_.server(machine).kill();
  mend_after(down, [this, machine] { world_.starter(machine).restart_redis(); });
}

void Faults::crash_node(std::size_t machine, Time down) {
  world_.node(machine).crash(Node::Crash::kProcess);
  restart_after(down, machine);
}

void Faults::crash_machine(std::size_t machine, Time down, bool lose_disk) {
  world_.node(machine).lose_power();
  world_.server(machine).lose_power();
  if (lose_disk) {
    world_.trace(machine, "loses its disk");
    world_.node(machine).set_files({});
    world_.server(machine).lose_disk();
    world_.server(machine).users.lose_files();
    world_.checker.on_disk_lost(machine);
  }
  restart_after(down, machine);
}

void Faults::pause_node(std::size_t machine, Time how_long) {
  world_.trace(machine, "azimuth is paused");
  world_.node(machine).pause(std::min(world_.scheduler.now() + how_long, end_));
}

void Faults::pause_redis(std::size_t machine, Time how_long) {
  if (!world_.member(machine)) return;
  world_.trace(machine, "redis is paused");
  world_.server(machine).pause(std::min(world_.scheduler.now() + how_long, end_));
}

void Faults::freeze_redis(std::size_t machine, Time how_long) {
  if (!world_.member(machine)) return;
  world_.trace(machine, "redis is frozen");
  world_.server(machine).freeze(std::min(world_.scheduler.now() + how_long, end_));
}

void Faults::isolate(std::size_t machine, Time how_long) {
  world_.trace(machine, "is isolated");
  const int which = static_cast<int>(world_.random.below(4));  // 0: deaf, 1: mute, else both
  const auto cut = [this, machine, which](bool is_cut) {
    for (std::size_t other = 0; other < world_.size(); ++other) {
      if (other == machine) continue;
      if (which != 0) world_.network.cut(machine, other, is_cut);
      if (which != 1) world_.network.cut(other, machine, is_cut);
    }
  };
  cut(true);
  mend_after(how_long, [cut] { cut(false); });
}

void Faults::cut_one_way(std::size_t from, std::size_t to, Time how_long) {
  if (from == to) return;
  world_.trace(from, "cannot reach " + world_.node(to).setup().id);
  world_.network.cut(from, to, true);
  mend_after(how_long, [this, from, to] { world_.network.cut(from, to, false); });
}

void Faults::cut_links(std::size_t machine, Time how_long) {
  world_.trace(machine, "has no links");
  world_.node(machine).links_down = true;
  mend_after(how_long, [this, machine] { world_.node(machine).links_down = false; });
}

void Faults::split(Time how_long) {
  std::vector<bool> side;
  for (std::size_t i = 0; i < world_.size(); ++i) side.push_back(world_.random.chance(0.5));
  part_sides(side, how_long);
}

void Faults::lose_async_write(Time down) {
  const auto leader = world_.leader();
  if (!leader) return;
  const Time lives_for = world_.random.between(ms(2), ms(700));
  std::vector<bool> side(world_.size());
  side[*leader] = true;
  part_sides(side, lives_for);
  world_.writers.write(*leader, false, 100);
  world_.pass(lives_for - 1);
  crash_machine(*leader, down, false);
}

void Faults::cut_off_region(const std::string& region, Time how_long) {
  std::vector<bool> side(world_.size());
  for (std::size_t i = 0; i < side.size(); ++i) side[i] = world_.node(i).setup().region == region;
  part_sides(side, how_long);
  const auto leader = world_.leader();
  if (!leader) return;
  const Electorate& electorate = world_.node(*leader).view().electorate;
  std::size_t beyond = 0;
  for (std::size_t i = 0; i < side.size(); ++i)
    beyond += side[i] != side[*leader] && electorate.has(world_.node(i).setup().id);
  if (beyond >= electorate.majority()) world_.checker.on_cut_off_from_majority(*leader);
}

void Faults::part_sides(const std::vector<bool>& side, Time how_long) {
  const auto cut = [this, side](bool is_cut) {
    for (std::size_t a = 0; a < side.size(); ++a) {
      for (std::size_t b = 0; b < side.size(); ++b) {
        if (side[a] != side[b]) world_.network.cut(a, b, is_cut);
      }
    }
  };
  for (std::size_t i = 0; i < side.size(); ++i) {
    if (side[i]) world_.trace(i, "is split off");
  }
  cut(true);
  mend_after(how_long, [cut] { cut(false); });
}

void Faults::fill_disk(std::size_t machine, Time how_long) {
  world_.trace(machine, "disk is full");
  world_.node(machine).disk().was_full = true;
  world_.node(machine).disk().room = world_.random.chance(0.5) ? Disk::Room::kNone : Disk::Room::kInPlace;
  mend_after(how_long, [this, machine] { world_.node(machine).disk().room = Disk::Room::kEnough; });
}

void Faults::crash_at_save(std::size_t machine, Time down) {
  world_.node(machine).crash_at_save(static_cast<unsigned>(world_.random.between(1, 8)));
  restart_after(down, machine);
}

void Faults::undermine() {
  const auto leader = world_.leader();
  if (!leader || world_.size() < 3) return;
  const std::size_t deaf = (*leader + 1 + world_.random.below(world_.size() - 1)) % world_.size();
  std::size_t brief = world_.random.below(world_.size());
  while (brief == *leader || brief == deaf) brief = world_.random.below(world_.size());
  cut_one_way(*leader, deaf, seconds_of(4));
  cut_one_way(deaf, *leader, seconds_of(4));
  for (int i = 0; i < 4; ++i) {
    world_.scheduler.after(world_.random.between(ms(1200), ms(3800)),
                           [this, brief, healed = healed_] {
                             if (healed == healed_) {
                               crash_node(brief, world_.random.between(ms(1), ms(50)));
                             }
                           });
  }
}

void Faults::any() {
  if (world_.plan.has_gray_faults && world_.random.chance(0.25)) return any_gray();
  const std::size_t machine = a_machine();
  const Time how_long = world_.random.mostly_little(ms(20), seconds_of(10));
  switch (world_.random.below(16)) {
    case 0:
      return split(how_long);
    case 1:
      return cut_one_way(machine, world_.random.below(world_.size()), how_long);
    case 2: {
      const std::string to = world_.random.chance(0.5)
                                 ? std::string()
                                 : world_.node(world_.random.below(world_.size())).setup().id;
      const std::string why = world_.node(machine).switch_over(to);
      return world_.trace(machine, "switchover to '" + to + "': " + why);
    }
    case 3:
      return world_.server(machine).save();
    case 4:
      return fill_disk(machine, std::min(how_long, seconds_of(2)));
    case 5:
      return crash_at_save(machine, how_long);
    case 6: {
      // The whole machine freezes, as a virtual machine that is moved does.
      freeze_redis(machine, how_long);
      return pause_node(machine, how_long);
    }
    case 7:
      return undermine();
    default:
      return any_of(machine, how_long);
  }
}

void Faults::any_of(std::size_t machine, Time how_long) {
  switch (world_.random.below(6)) {
    case 0:
      return kill_redis(machine, how_long);
    case 1:
      return crash_node(machine, how_long);
    case 2:
      return crash_machine(machine, how_long, world_.random.chance(world_.plan.disk_loss));
    case 3:
      return pause_node(machine, how_long);
    case 4:
      return freeze_redis(machine, how_long);
    case 5:
      return isolate(machine, how_long);
  }
}

void Faults::heal() {
  ++healed_;
  world_.merges.failing = 0;
  world_.network.heal();
  world_.network.weather.loss = 0;
  world_.network.weather.far_loss = 0;
  world_.network.weather.straggle = 0;
  for (std::size_t i = 0; i < world_.size(); ++i) {
    world_.node(i).disk().room = Disk::Room::kEnough;
    world_.node(i).disk().sync_takes = world_.node(i).disk().hangs_until = 0;
    world_.node(i).links_down = false;
    world_.node(i).crash_at_save(0);
    world_.start(i);
  }
}

}  // namespace azimuth::sim
