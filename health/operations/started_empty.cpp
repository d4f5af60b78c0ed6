#include "health/operations/started_empty.h"

#include <algorithm>
#include <cstdlib>

namespace azimuth {

std::optional<Finding> started_empty(const history::Report& report, std::int64_t now_unix_ms) {
  constexpr std::int64_t kShownForMs = 3'600'000;
  const auto last =
      std::find_if(report.records.rbegin(), report.records.rend(), [](const history::Record& each) {
        return each.back.to == history::Back::To::kEmpty || each.kind == history::Kind::kRestore;
      });
  // The record's time is by another node's clock, which may be far ahead.
  if (last == report.records.rend() || last->kind == history::Kind::kRestore ||
      std::abs(now_unix_ms - last->unix_ms) >= kShownForMs)
    return std::nullopt;
  if (report.seen_since_unix_ms) {
    return warning_of("started_empty", last->to, last->outcome,
                      "`azimuth history` says when; unless this is a cache, restore a backup, and "
                      "set `appendonly yes` at all servers; this warning ends after an hour");
  }
  return warning_of("started_empty", last->to,
                    "all keys were lost: " + last->to + " started empty as the primary",
                    "`azimuth history` says when; unless this is a cache, bring the data back with "
                    "`azimuth restore FILE`; this warning ends then, or after an hour");
}

}  // namespace azimuth
