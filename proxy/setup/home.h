// Installs a node on this machine: where its files go, whose they are, writing them, and starting
// the node.
//
// Invariants: no file is overwritten; the package's sample is renamed. A secret is never readable
// by others, not for a moment. A child does not outlive this process. Faults are thrown as Refusal.
// Owned by the main thread.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "proxy/control/system/child.h"
#include "proxy/setup/plan.h"
#include "proxy/tools/doctor_machine.h"

namespace azimuth::setup {

struct Home {
  Paths paths;
  bool is_system = false;        // the places of the package and its unit
  std::optional<Account> owner;  // who runs the node; none: this user
};

// `folder` if it is not empty; otherwise the system's places for root, and ~/.azimuth for others.
Home find_home(const std::string& folder);
// Throws if a node has been set up there, or has left data.
void check_vacant(const Home& home);

// Writes the plan's files. The destructor puts back what was there before, unless keep() was
// called.
class Files {
 public:
  explicit Files(Home home) : home_(std::move(home)) {}
  ~Files();
  Files(const Files&) = delete;
  Files& operator=(const Files&) = delete;

  void write(const Plan& plan);
  // Replaces the settings that write() has written, atomically.
  void revise(const Plan& plan);
  void keep() { kept_ = true; }

 private:
  void make_folder(const std::string& path, mode_t mode, bool is_nodes);
  void make_file(const std::string& path, const std::string& text, bool is_secret);

  const Home home_;
  std::vector<std::string> made_;  // in the order of making
  bool sample_moved_ = false, written_ = false, kept_ = false;
};

// Whether the node of `home` would run as azimuth.service.
bool has_service(const Home& home);

// Runs the node that has just been set up: as azimuth.service where systemd has that unit, and
// otherwise as a child of this process, which passes signals on.
class Launch {
 public:
  // Throws a Refusal if the service does not start.
  explicit Launch(const Home& home);

  bool is_service() const { return !signals_; }
  // Lets a moment pass. The exit code, once the child has ended.
  std::optional<int> wait();
  // Returns when the node has ended. A service is disabled, too.
  void stop();

 private:
  std::optional<HeldSignals> signals_;  // of a child's parent
  Child child_;
  std::optional<int> exit_code_;
};

}  // namespace azimuth::setup
