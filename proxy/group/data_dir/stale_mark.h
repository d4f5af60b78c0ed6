// Keeps the position below which data is stale (health/leadership/absent_voters.md) in the file
// stale.below, as "FOUNDING EPOCH OFFSET". That position moves with the writes, so it is saved
// apart from the election's state: nothing waits for this file. Owned by the control thread.
#pragma once

#include <cstdint>

#include "conf/instant.h"
#include "conf/position.h"
#include "proxy/group/data_dir/background_file.h"

namespace azimuth {

class StaleMark {
 public:
  // `directory` must outlive this object. `founding` is as in GroupState.
  StaleMark(const StateFile& directory, std::uint32_t founding);

  // Returns {} if the file was missing, damaged, or of another cluster.
  Position saved() const { return saved_; }
  // Call regularly. Saves `position` if it has moved far enough, at most every five seconds.
  void follow(Instant now, std::uint32_t founding, Position position);

 private:
  BackgroundFile file_;
  Position saved_;
  Instant next_save_{};
};

}  // namespace azimuth
