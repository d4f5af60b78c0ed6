// Installs a node on this machine: chooses the paths and the owner of its files, writes them, and
// starts the node.
//
// Invariants: no existing file is overwritten (the package's sample settings are renamed). Other
// users can never read a secret, even briefly. A child process does not outlive this process.
// Errors are thrown as Refusal. Owned by the main thread.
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
  bool is_system = false;        // true if these are the package's paths, such as /etc/azimuth
  std::optional<Account> owner;  // the user that runs the node; unset for the current user
};

// Chooses where the node's files go. Uses `folder` if it is not empty. Otherwise uses the package's
// paths for root, and ~/.azimuth for other users.
Home find_home(const std::string& folder);
// Throws a Refusal if `home` already holds a node's settings, secrets or data.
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
  std::vector<std::string> made_;  // the files and folders created so far, oldest first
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
  // Waits for up to 50 ms. Returns the exit code if the child has exited, and otherwise nullopt.
  std::optional<int> wait();
  // Stops the node and waits for it to exit. Also disables the service, if the node runs as one.
  void stop();

 private:
  std::optional<HeldSignals> signals_;  // set only if the node runs as a child process
  Child child_;
  std::optional<int> exit_code_;
};

}  // namespace azimuth::setup
