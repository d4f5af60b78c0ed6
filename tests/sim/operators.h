// Simulates operators who change ACL users and Redis settings. Each command takes the same three
// steps as in proxy/command/config_commands.cpp: the leader prepares the change, the command runs
// at the primary's Redis, and the leader replicates the result.
// Invariant: an operator who does not get OK repeats the command at some node, as the manual
// advises.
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
  // Sends ACL SAVE through the azimuth on `machine`, or CONFIG REWRITE if Redis has no ACL file.
  void save(std::size_t machine);
  // Runs `azimuth align`, which gives all members the primary's users and settings. A failure is
  // not retried.
  void align(std::size_t machine);
  // Sends a random node a random command that changes a user or a setting, or saves the users.
  void any();
  // Returns whether every command so far has been answered with OK.
  bool idle() const { return open_.empty(); }

  // Makes a change directly at each running Redis, bypassing azimuth. Returns the change's id.
  ChangeId change_directly(const config::Name& name, bool deletes, bool saves);
  // Returns whether some Redis may have a change that azimuth has not replicated. That is so if a
  // command has run without its operator getting OK, or if a change has bypassed azimuth. The
  // members' users and settings are then allowed to differ, provided that azimuth reports the
  // difference.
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
  // Simulates a message between nodes by running `happen` at the machine `to` after a network
  // delay. `boot` identifies the receiving azimuth process (see Node::boot()). The message is lost
  // if that process has ended, or if the network is cut.
  void pass_on(std::size_t from, std::size_t to, std::uint64_t boot, std::function<void()> happen);

  World& world_;
  std::map<std::uint64_t, Attempt> open_;
  std::uint64_t attempts_ = 0, unanswered_ = 0;
};

}  // namespace azimuth::sim
