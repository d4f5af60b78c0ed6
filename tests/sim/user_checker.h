// Checks I12 in true time, without relying on azimuth's records or their versions. The checker
// reads the age of a user or a setting from the value that a Redis holds (fake_users.h).
//
//   - A Redis that takes writes has every change that was answered, or a later one.
//   - So has a replica that may answer a read while its node knows of a primary.
//   - Azimuth gives no Redis a value that operators have since replaced directly at each Redis.
//
// Owned by one simulation.
#pragma once

#include <cstddef>
#include <map>
#include <string>

#include "tests/sim/fake_users.h"

namespace azimuth::sim {

class World;

class UserChecker {
 public:
  explicit UserChecker(World& world) : world_(world) {}

  // Call just before a change runs at some Redis. Returns the change's id.
  ChangeId new_change(const config::Name& name, bool deletes);
  void on_answered(const config::Name& name, ChangeId id);
  // Call once a change was made directly at each Redis and azimuth has had the chance to notice it.
  void on_made_directly(const config::Name& name, ChangeId id) { direct_[name] = id; }

  // Call whenever the node may have begun to lead or to read, or its Redis has changed.
  void check(std::size_t machine);
  // Call when the node itself has changed its Redis's users or settings. `before` is the previous
  // table.
  void on_applied(std::size_t machine, const UserTable& before);

  // Stops checking for the rest of the run, for example because a majority has lost its disks.
  void give_up() { given_up_ = true; }
  bool given_up() const { return given_up_; }

 private:
  // Returns the change that gave `name` its value. For an absent user, returns the latest change
  // that deleted it at any Redis, or 0.
  ChangeId age_of(const UserTable& table, const config::Name& name) const;

  World& world_;
  ChangeId last_ = 0;
  // For each name, the latest change that was answered, that was made directly, and that deleted
  // it.
  UserTable answered_, direct_, deleted_;
  bool given_up_ = false;
};

}  // namespace azimuth::sim
