// Runs the node that has just been set up: as azimuth.service where systemd has that unit, and
// otherwise as a child of this process, which passes signals on.
//
// Invariant: a child does not outlive this process. Owned by the main thread.
#pragma once

#include <signal.h>
#include <sys/types.h>

#include <optional>
#include <string>

#include "conf/instant.h"
#include "proxy/setup/home.h"

namespace azimuth::setup {

// Whether the node of `home` would run as azimuth.service.
bool has_service(const Home& home);

class Launch {
 public:
  // Throws a Refusal if the service does not start.
  explicit Launch(const Home& home);

  bool is_service() const { return child_ == 0; }
  // Lets up to `time` pass. The exit code, once the child has ended.
  std::optional<int> wait(Duration time);
  // Returns when the node has ended. A service is disabled, too.
  void stop();

 private:
  pid_t child_ = 0;
  std::optional<int> exit_code_;
  sigset_t signals_{};
};

}  // namespace azimuth::setup
