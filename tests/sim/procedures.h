// A procedure is an operator's task with several steps, such as a switchover, a restore or a change
// of the cluster's secret key. This file runs two procedures at a time, injects a crash, a network
// cut or a pause at any step, and checks the outcome of each procedure.
// Owned by one simulation.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "tests/sim/leaver.h"
#include "tests/sim/plan.h"
#include "tests/sim/restorer.h"

namespace azimuth::sim {

class Stage;
class World;

constexpr const char* kStatefulSet = "p";

// Picks a random procedure. If `first` is given, the result is one that may follow `first`.
Procedure any_procedure(Random& random, std::optional<Procedure> first);
// Plans a cluster in which both procedures can run. It has five members if `five` is set, and
// otherwise three to five.
void plan_procedures(Plan& plan, Random& random, Procedure first, Procedure second,
                     bool five = false);
void any_two_procedures(Plan& plan, Random& random);
void run_procedures(Stage& stage);

class Procedures {
 public:
  explicit Procedures(World& world) : world_(world), restorer_(world), leaver_(world) {}

  // Begins the plan's first procedure, calls `course`, and waits for all procedures to end.
  // `course` is a scenario's script for what happens in between. If it is empty, faults and the
  // second procedure start at random moments.
  void play(Stage& stage, const std::function<void()>& course = {});
  void begin(Procedure procedure, Stage& stage);
  // The takeover will not be one with --without-source. Call before play().
  void keep_source() { keeps_source_ = true; }
  // Checks the outcome. Call once the cluster has recovered.
  void judge(Stage& stage);

  // Call for each event that a node logs. Each event counts as one step, and random faults are
  // timed by counting steps.
  void on_step(std::size_t machine, std::string_view line) {
    ++steps_;
    stepped_ = machine;
    if (!caught_up_ && line.find("stage=\"caught up\"") != line.npos) caught_up_ = machine;
  }
  // In a takeover, the members replicate from an existing Redis that the cluster will replace.
  // Returns the first member that has caught up with that Redis, or nullopt if none has yet.
  std::optional<std::size_t> caught_up() const { return caught_up_; }
  Leaver& leaver() { return leaver_; }
  // The StatefulSet's `replicas`, as the Kubernetes API reports it.
  std::uint32_t replicas() const;
  // Returns whether a scale-down has removed this machine's pod. The machine must not be started
  // then.
  bool is_away(std::size_t machine) const { return away_ == machine; }

 private:
  void draw_course(Stage& stage);
  void break_something(Stage& stage);
  void take_over();
  void change_key(std::size_t machine);
  void scale_down();
  void scale_up_again(Stage& stage);
  void judge_takeover(Stage& stage);
  bool has(Procedure procedure) const;
  std::size_t any_member();

  World& world_;
  Restorer restorer_;
  Leaver leaver_;
  std::uint64_t steps_ = 0;
  std::size_t stepped_ = 0;  // the machine of the last step
  std::optional<std::size_t> away_, preferred_, caught_up_;
  bool keeps_source_ = false, without_source_ = false, keys_changed_ = false;
};

}  // namespace azimuth::sim
