#include "proxy/group/follow/seen_history.h"

#include <string>
#include <utility>

#include "health/operations/started_empty.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"

namespace azimuth {

std::int64_t SeenHistory::unix_ms() { return (clock_now() + clock_day()).ms; }

void SeenHistory::log_ended() {
  for (const history::Record& each : records_.take_ended()) {
    const bool is_safe = each.fate == history::Fate::kNothingLost;
    log_event(is_safe ? LogLevel::kInfo : LogLevel::kWarn, "primary_changed",
              {{"kind", to_string(each.kind)},
               {"from", each.from},
               {"to", each.to},
               {"pause_ms", each.pause_ms ? std::to_string(*each.pause_ms) : "unknown"},
               {"outcome", to_string(each.fate)},
               {"text", each.title + ": " + each.outcome}});
  }
}

void SeenHistory::describe(NodeReport& node) const {
  node.seen = records_.report();
  if (auto emptied = started_empty(*node.seen, unix_ms()))
    node.findings.push_back(std::move(*emptied));
}

}  // namespace azimuth
