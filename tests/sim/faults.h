// What goes wrong: each function breaks one thing now and mends it after a while.
//
// Invariant: whatever is broken here is whole again after heal(). Owned by one run.
#pragma once

#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/world.h"

namespace azimuth::sim {

class Faults {
 public:
  explicit Faults(World& world) : world_(world) {}

  // Nothing lasts longer than this point in time (a paused process cannot be woken early).
  void set_end(Time end) { end_ = end; }

  void kill_redis(std::size_t machine, Time down);
  void crash_node(std::size_t machine, Time down);
  void crash_machine(std::size_t machine, Time down, bool lose_disk);
  void pause_node(std::size_t machine, Time how_long);
  // Redis is busy, or its process is stopped. Azimuth can tell which only if Redis `is_visible`.
  void pause_redis(std::size_t machine, Time how_long);
  void freeze_redis(std::size_t machine, Time how_long);
  void isolate(std::size_t machine, Time how_long);
  void cut_one_way(std::size_t from, std::size_t to, Time how_long);
  // Questions to and from it are lost. Datagrams and replication go on.
  void cut_links(std::size_t machine, Time how_long);
  void split(Time how_long);
  void cut_off_region(const std::string& region, Time how_long);
  void fill_disk(std::size_t machine, Time how_long);
  void crash_at_save(std::size_t machine, Time down);
  // One voter no longer hears the leader, and another one restarts, at once.
  void undermine();
  // The primary is cut off, gets an `async` write, and loses power within its lease. Time passes in
  // here.
  void lose_async_write(Time down);

  // Time passes in here, until all of `machines` have ended. A Redis that azimuth runs never stays.
  enum class RedisEnd : std::uint8_t { kStays, kSaves, kKilled };
  void stop_in_order(const std::vector<std::size_t>& machines, Time down, RedisEnd end);
  // Every node and every Redis, at once. Each is down for at most `down`.
  enum class End : std::uint8_t { kProcesses, kPowerCut, kInOrder };
  void end_all(End how, Time down);
  // One machine or all stop in order and start again. A machine alone may meet a fault soon
  // afterwards. Time passes in here.
  void any_restart();
  // A machine's disk at some moment.
  struct Image {
    Disk::Files node;
    RedisDisk redis;
  };
  Image image_of(std::size_t machine) const;
  void put_back_disk(std::size_t machine, const Image& image, Time down);
  void put_back_redis_files(std::size_t machine, const Image& image, Time down);
  void lose_redis_files(std::size_t machine, Time down);
  // Of all machines, for the two functions that follow.
  void take_images();
  // One of these faults, anywhere; or at this machine. `alone`: no other fault is under way.
  void any_of_disks();
  void any_of_disk(std::size_t machine, Time how_long, bool alone);

  // Gray faults: everything runs, but badly.
  enum class Sickness : std::uint8_t {
    kDelay,
    kLoss,
    kShortCuts,
    kStarved,
    kLargePackets,
    kThinLine
  };
  Sickness any_sickness();
  void sicken(const std::set<std::size_t>& machines, Sickness sickness, Time how_long);
  std::set<std::size_t> zone_of(std::size_t machine) const;
  void slow_disk(std::size_t machine, Time sync_takes, Time how_long);
  void hang_disk(std::size_t machine, Time how_long);
  // At one machine, or at all.
  void any_slow_disks(Time how_long);
  void any_gray();

  // One of the other faults, anywhere.
  void any();
  // One of them, with this machine alone.
  void any_of(std::size_t machine, Time how_long);
  void heal();

 private:
  void mend_after(Time how_long, std::function<void()> mend);
  void part_sides(const std::vector<bool>& side, Time how_long);
  void restart_after(Time down, std::size_t machine);
  void starve(std::size_t machine, Time until);
  std::size_t a_machine();

  World& world_;
  std::map<std::size_t, Image> images_;
  Time end_ = 0;
  std::uint64_t healed_ = 0;  // what was to be mended before that has been
};

}  // namespace azimuth::sim
