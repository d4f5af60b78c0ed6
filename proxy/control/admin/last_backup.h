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
  // The last backup's time in Unix seconds; 0 if there is none. Only the first call reads the file.
  int64_t unix_s(const Settings& settings);
  // The returned function records a backup. It blocks on the disk, so call it off the event loop.
  std::function<void()> recorder(const Settings& settings);

 private:
  static constexpr int64_t kUnread = -1;
  std::atomic<int64_t> unix_s_{kUnread};
};

}  // namespace azimuth
