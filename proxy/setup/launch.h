// Starts a node that has just been set up, as a service or as a child process.
//
// Invariant: a child process does not outlive this process. Errors are thrown as Refusal. Owned by
// the main thread.
#pragma once

#include <optional>

#include "proxy/control/system/child.h"
#include "proxy/setup/home.h"

namespace azimuth::setup {

// Whether the node of `home` would run as azimuth.service.
bool has_service(const Home& home);
// Returns the account with which the node will run. `home` must have an owner.
Account node_account(const Home& home);
// Whether systemd knows the unit `name`.
bool has_unit(const std::string& name);
// Enables and starts the unit `name`, or disables and stops it. Returns whether that has succeeded.
bool switch_unit(const std::string& name, bool on);
// Makes systemd read its units again.
void reload_units();

// Runs the node that has just been set up: as azimuth.service where systemd has that unit, and
// otherwise as a child of this process, in which case this process forwards its signals to the
// child.
class Launch {
 public:
  // Throws a Refusal if the service does not start.
  explicit Launch(const Home& home);

  bool is_service() const { return is_service_; }
  // Whether wait() has seen a signal that asks to end the setup while the node runs as a service.
  bool interrupted() const { return interrupted_; }
  // Waits for up to 50 ms. Returns the exit code if the child has exited, and otherwise nullopt.
  std::optional<int> wait();
  // Stops the node and waits for it to exit. Also disables the service, if the node runs as one.
  void stop();

 private:
  HeldSignals signals_;  // so that Ctrl-C or a lost terminal leaves no half-made node
  const bool is_service_;
  bool interrupted_ = false;
  Child child_;
  std::optional<int> exit_code_;
};

}  // namespace azimuth::setup
