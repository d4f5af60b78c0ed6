// Operators who change users and settings. A command goes the way of
// proxy/command/config_commands.cpp: the leader is asked, the command runs at the primary's Redis,
// and the leader spreads the result.
//
// Invariant: an operator who is not told OK repeats the command at some node, as the manual says.
// Owned by one simulation.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>

#include "health/config/messages.h"
#include "tests/sim/fake_users.h"
#include "tests/sim/scheduler.h"

namespace azimuth::sim {

class World;

class Operators {
 public:
  explicit Operators(World& world) : world_(world) {}

  // Changes a user or a setting through the azimuth on `machine`.
  void set(std::size_t machine, const config::Name& name) { begin({machine, name}); }
  void remove(std::size_t machine, const config::Name& user) { begin({machine, user, true}); }
  // ACL SAVE or CONFIG REWRITE, whichever saves the users.
  void save(std::size_t machine);
  // Runs `azimuth align`, and does not retry if that fails.
  void align(std::size_t machine);
  // Sends a random command to a random node: it changes a user or a setting, or saves the users.
  void any();
  // Every command has been answered OK.
  bool idle() const { return open_.empty(); }

  // Makes a change directly at each running Redis, bypassing azimuth. Returns the change's id.
  ChangeId change_directly(const config::Name& name, bool deletes, bool saves);
  // Whether a command has run without its operator being told OK, or a change has bypassed azimuth.
  // The members are then allowed to differ, provided that azimuth reports the difference.
  bool left_traces() const { return unanswered_ > 0; }

 private:
  // One attempt at a command. Each retry counts as a new attempt.
  struct Attempt {
    std::size_t machine = 0;
    config::Name name;
    bool deletes = false;
    std::uint64_t boot = 0;  // identifies the azimuth process that the operator is connected to
    Time give_up = 0;
    config::Verdict prepared = {};
  };

  void begin(Attempt attempt);
  void watch(std::uint64_t number);
  void repeat(std::uint64_t number, const std::string& why);
  void send(std::uint64_t number, const Attempt& attempt);
  void run(std::uint64_t number, const Attempt& attempt, std::size_t primary);
  void commit(std::uint64_t number, const Attempt& attempt, ChangeId id);
  // Simulates a message between nodes by running `happen` at `to` after a network delay. The
  // message is lost if the network is cut, or if the process `boot` has ended.
  void pass_on(std::size_t from, std::size_t to, std::uint64_t boot, std::function<void()> happen);

  World& world_;
  std::map<std::uint64_t, Attempt> open_;
  std::uint64_t attempts_ = 0, unanswered_ = 0;
};

}  // namespace azimuth::sim
