// Runs the node that has just been set up: as azimuth.service where systemd has that unit, and
// otherwise as a child of this process, which passes signals on.
//
// Invariant: a child does not outlive this process. Owned by the main thread.
#pragma once

#include <optional>

#include "proxy/control/system/child.h"
#include "proxy/setup/home.h"

namespace azimuth::setup {

// Whether the node of `home` would run as azimuth.service.
bool has_service(const Home& home);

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
