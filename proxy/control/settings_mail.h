// Gives the workers new settings, and tells the control thread when all of them use those.
#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <memory>
#include <utility>

#include "proxy/data/process.h"
#include "proxy/data/worker.h"

namespace azimuth {

// Call on the control thread. `on_in_force` runs there later, in the order of the calls. A worker
// that has ended counts as done.
inline void mail_settings(const Process& process, const std::shared_ptr<const Settings>& settings,
                          std::function<void()> on_in_force) {
  const auto owed = std::make_shared<std::atomic<std::size_t>>(process.workers.size() + 1);
  const auto count = [&process, owed, then = std::move(on_in_force)] {
    if (--*owed == 0) process.post_to_control(then);
  };
  for (const std::unique_ptr<Worker>& worker : process.workers) {
    const bool posted = worker->post([settings, count](Worker& each) {
      each.apply_settings(settings);
      count();
    });
    if (!posted) count();
  }
  count();
}

}  // namespace azimuth
