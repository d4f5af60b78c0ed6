// Remembers when `azimuth backup` last succeeded at this node. A member also saves the time in its
// data_dir, so that it survives a restart. Owned by the control thread, but any thread may call the
// function that recorder() returns.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>

#include "conf/settings.h"

namespace azimuth {

class LastBackup {
 public:
  // The last backup's time in Unix seconds; 0 if there is none. Only the first call reads the file.
  int64_t unix_s(const Settings& settings);
  // Returns a function that saves the current time as the last backup's time. That function blocks,
  // so run it off the event loop.
  std::function<void()> recorder(const Settings& settings);

 private:
  static constexpr int64_t kUnread = -1;
  std::atomic<int64_t> unix_s_{kUnread};
};

}  // namespace azimuth
