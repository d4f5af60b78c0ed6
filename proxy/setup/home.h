// A node's files on this machine: where they go, whose they are, and writing them.
//
// Invariants: no file is overwritten; the package's sample is renamed. A secret is never readable
// by others, not for a moment. Faults are thrown as Refusal. Owned by the main thread.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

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

}  // namespace azimuth::setup
