// Keeps the history of a node in the follow or Redis Cluster mode: gives the records of
// health/history/primary_observer.h their time of day, logs them, and reports them.
//
// Invariant: nothing is written to disk, since these modes have no data_dir. Owned by the control
// thread.
#pragma once

#include <cstdint>

#include "health/history/seen_records.h"
#include "proxy/group/status/report.h"

namespace azimuth {

class SeenHistory {
 public:
  static std::int64_t unix_ms();

  history::SeenRecords& records() { return records_; }
  // Logs each record whose outcome has become final since the last call.
  void log_ended();
  void describe(NodeReport& node) const;

 private:
  history::SeenRecords records_{unix_ms()};
};

}  // namespace azimuth
