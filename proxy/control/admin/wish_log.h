// The outcomes of operators' requests ("wishes") made by POST. A POST returns a number at once, and
// the caller then polls /status for the outcome under that number.
//
// Invariants: numbers are never reused, and only the last kWishesMax outcomes are kept. Pure; owned
// by the control thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "conf/limits.h"
#include "proxy/group/status/report.h"

namespace azimuth {

class WishLog {
 public:
  // Records a new wish as under way, and returns its number.
  uint64_t add() {
    if (outcomes_.size() >= kWishesMax) outcomes_.erase(outcomes_.begin());
    outcomes_.push_back({++last_id_, "under way"});
    return last_id_;
  }

  // Records how a wish ended. An empty `why_not` means success.
  void finish(uint64_t id, const std::string& why_not) {
    for (WishOutcome& each : outcomes_) {
      if (each.id == id) each.how = why_not.empty() ? "done" : std::string(kWishRefused) + why_not;
    }
  }

  // Oldest first.
  const std::vector<WishOutcome>& outcomes() const { return outcomes_; }

 private:
  uint64_t last_id_ = 0;
  std::vector<WishOutcome> outcomes_;
};

}  // namespace azimuth
