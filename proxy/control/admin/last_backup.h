// When `azimuth backup` last succeeded at this node. A member also keeps the time in its data_dir,
// so that a restart does not forget it. Owned by the control thread, but any thread may call the
// function that recorder() returns.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>

#include "conf/settings.h"

namespace azimuth {

class LastBackup {
 public:
  // Seconds since 1970; 0 if there was none. Only the first call reads the file.
  int64_t unix_s(const Settings& settings);
  // The returned function records a backup. It waits for the disk, so a job's thread calls it.
  std::function<void()> recorder(const Settings& settings);

 private:
  static constexpr int64_t kUnread = -1;
  std::atomic<int64_t> unix_s_{kUnread};
};

}  // namespace azimuth
