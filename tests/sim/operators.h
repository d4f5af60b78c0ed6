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

  // Through the node of that machine.
  void set(std::size_t machine, const config::Name& name) { begin({machine, name}); }
  void remove(std::size_t machine, const config::Name& user) { begin({machine, user, true}); }
  // ACL SAVE or CONFIG REWRITE, whichever saves the users.
  void save(std::size_t machine);
  // `azimuth align`, once.
  void align(std::size_t machine);
  // One change of a few users and settings, or a save, at some node.
  void any();
  // Every command has been answered OK.
  bool idle() const { return open_.empty(); }

  // At each Redis that runs, without azimuth.
  ChangeId change_directly(const config::Name& name, bool deletes, bool saves);
  // A command has run whose operator was not told OK, or a change was made directly. Members may
  // differ then, as long as azimuth says so.
  bool left_traces() const { return unanswered_ > 0; }

 private:
  // One attempt. A repeated command is another one.
  struct Attempt {
    std::size_t machine = 0;
    config::Name name;
    bool deletes = false;
    std::uint64_t boot = 0;  // of the node that the operator is connected to
    Time give_up = 0;
    config::Verdict prepared = {};
  };

  void begin(Attempt attempt);
  void watch(std::uint64_t number);
  void repeat(std::uint64_t number, const std::string& why);
  void send(std::uint64_t number, const Attempt& attempt);
  void run(std::uint64_t number, const Attempt& attempt, std::size_t primary);
  void commit(std::uint64_t number, const Attempt& attempt, ChangeId id);
  // Over a link, which loses it if the network is cut or that process of the node is gone.
  void pass_on(std::size_t from, std::size_t to, std::uint64_t boot, std::function<void()> happen);

  World& world_;
  std::map<std::uint64_t, Attempt> open_;
  std::uint64_t attempts_ = 0, unanswered_ = 0;
};

}  // namespace azimuth::sim
