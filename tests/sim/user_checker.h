// I12, watched from outside and by true time. The checker knows nothing of records and stamps: it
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

  // A change is about to run at some Redis.
  ChangeId new_change(const config::Name& name, bool deletes);
  void on_answered(const config::Name& name, ChangeId id);
  // It was made directly at each Redis, and azimuth has had the means to know.
  void on_made_directly(const config::Name& name, ChangeId id) { direct_[name] = id; }

  // Call whenever the node may have begun to lead or to read, or its Redis has changed.
  void check(std::size_t machine);
  // A command of the node's own has turned `before` into what its Redis has now.
  void on_applied(std::size_t machine, const UserTable& before);

  // Where a majority has lost its disks, nothing is promised.
  void give_up() { given_up_ = true; }
  bool given_up() const { return given_up_; }

 private:
  // Of a user that is absent: the latest change that deleted it anywhere.
  ChangeId age_of(const UserTable& table, const config::Name& name) const;

  World& world_;
  ChangeId last_ = 0;
  UserTable answered_, direct_, deleted_;  // the latest such change of each name
  bool given_up_ = false;
};

}  // namespace azimuth::sim
