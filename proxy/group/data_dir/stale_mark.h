// Keeps what a node knows about stale data (health/leadership/absent_voters.md) in the file
// stale.below. That moves with the writes, so it is saved apart from the election's state: nothing
// waits for this file. Release 0.6.0 reads and writes only the first line.
//
//   FOUNDING EPOCH OFFSET       the position below which data is stale
//   EPOCH OFFSET                StaleRecord::confirmed
//   NODE EPOCH OFFSET SPAN_MS   one line for each of StaleRecord::missed
//
// Owned by the control thread.
#pragma once

#include <cstdint>

#include "conf/instant.h"
#include "conf/position.h"
#include "health/leadership/leadership_messages.h"
#include "proxy/group/data_dir/background_file.h"

namespace azimuth {

class StaleMark {
 public:
  // `directory` must outlive this object. `founding` is as in GroupState.
  StaleMark(const StateFile& directory, std::uint32_t founding);

  // What was last read or saved. Both are {} if the file was missing, damaged, or of another
  // cluster.
  Position below() const { return below_; }
  const StaleRecord& record() const { return record_; }
  // Call regularly. Saves if `below` has moved far enough or `record` has changed, at most every
  // five seconds.
  void follow(Instant now, std::uint32_t founding, Position below, const StaleRecord& record);
  // Lets the next follow() save without that pause.
  void hurry() { next_save_ = {}; }

 private:
  BackgroundFile file_;
  Position below_;
  StaleRecord record_;
  Instant next_save_{};
};

}  // namespace azimuth
