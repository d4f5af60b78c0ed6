// Keeps the AOF mark (health/redis/aof_mark.h) in data_dir/aof.mark, aof.reached and aof.size.
//
// The mark changes every few seconds and no message depends on it, so a background thread writes
// it: a slow disk must not delay leases. The thread starts with the first change. Owned by one
// thread.
#pragma once

#include <condition_variable>
#include <mutex>
#include <optional>
#include <thread>

#include "health/redis/aof_mark.h"
#include "proxy/group/data_dir/state_file.h"

namespace azimuth {

class AofMarkFile {
 public:
  // Reads the saved mark. `directory` must outlive this object.
  explicit AofMarkFile(const StateFile& directory);
  // Waits until the last mark is written.
  ~AofMarkFile();

  // The mark last read or set. A missing or damaged file holds none.
  const std::optional<AofMark>& mark() const { return mark_; }
  // Returns without waiting for the disk.
  void set(const std::optional<AofMark>& mark);

 private:
  void write_changes();

  const StateFile& directory_;
  std::thread writer_;
  std::condition_variable wake_;
  // Guards the fields below. mark() needs no lock, because the writer thread never changes mark_.
  std::mutex mutex_;
  std::optional<AofMark> mark_;
  bool changed_ = false;
  bool stopping_ = false;
};

}  // namespace azimuth
