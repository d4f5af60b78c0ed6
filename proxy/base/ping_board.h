// The results of gossip's pings to each live node. The control thread writes them. A worker reads
// them when a reply from another node is late, to tell a slow peer from a dead one.
#pragma once

#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

#include "health/base/round_trip.h"

namespace azimuth {

class PingBoard {
 public:
  void set(const std::string& node, const PingRecord& record) {
    const std::lock_guard<std::mutex> lock(mutex_);
    record.answers == 0 ? void(records_.erase(node)) : void(records_[node] = record);
  }
  // Returns the ping results for `node`. The record is empty if the node has not answered yet, or
  // is dead.
  PingRecord of(std::string_view node) const {
    const std::lock_guard<std::mutex> lock(mutex_);
    const auto at = records_.find(node);
    return at == records_.end() ? PingRecord() : at->second;
  }

 private:
  mutable std::mutex mutex_;
  std::map<std::string, PingRecord, std::less<>> records_;
};

}  // namespace azimuth
