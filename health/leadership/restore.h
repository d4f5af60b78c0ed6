// A restore, as leadership sees it. A replica loads the file while the primary keeps the old data,
// and is then elected in place of the primary. Its Redis has a replication id that no fork table
// knows, so its epoch begins a new history: the other members take full copies, nothing is merged,
// and sessions are told of a loss.
//
//   kFencing -> kFenced -> (the caller loads the file) -> kAsking -> kSpreading -> kDone
//
// Invariants: from begin_restore() until it leads, this Redis follows nobody. Only a forced ballot
// elects the file, also after a failure or a restart (GroupState::restoring), and a restore's
// ballot elects no Redis that has lost the file. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace azimuth {

struct RestoreProgress {
  enum class Stage : std::uint8_t {
    kFencing,    // Redis may still follow the primary
    kFenced,     // Redis may be given other data
    kAsking,     // the primary is asked to step down
    kSpreading,  // this node has been elected, and the others copy its data
    kDone,       // every member that answers has the data
    kFailed,
  };
  Stage stage = Stage::kFailed;
  std::string why = {};  // kFailed
  // From kSpreading on: the members that have the data, this one included, and those that lack it.
  std::vector<std::string> holders = {}, lacking = {};
  bool copying = false;  // a member is taking its copy, or is queued for one
  bool durable = false;  // as many voters have the data as a `quorum` write needs
};

}  // namespace azimuth
