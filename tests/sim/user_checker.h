// Checks invariant I12: changes of users and settings reach all members. The checker looks directly
// at each Redis, and does not rely on azimuth's records. Each value is the number of the change
// that set it (see fake_users.h). The rules are:
// - A Redis that accepts writes has every acknowledged change, or a later value.
// - The same holds for a replica that may answer reads while its node knows of a primary.
// - Once operators have replaced a value directly at each Redis, azimuth never restores it.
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

  // Checks that the Redis on `machine` has all acknowledged changes if it may serve clients. Call
  // whenever the node may have begun to lead or to serve reads, and whenever its Redis has changed.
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
  // Each table maps a user or setting to its latest change of one kind: acknowledged to the
  // operator (`answered_`), made directly at each Redis (`direct_`), or a deletion (`deleted_`).
  UserTable answered_, direct_, deleted_;
  bool given_up_ = false;
};

}  // namespace azimuth::sim
