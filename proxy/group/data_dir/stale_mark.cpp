#include "proxy/group/data_dir/stale_mark.h"

#include <format>
#include <sstream>
#include <string>
#include <utility>

#include "conf/limits.h"

namespace azimuth {
namespace {

constexpr Duration kStaleMarkPause = seconds(5);
constexpr std::uint64_t kStaleMarkStepBytes = 4 * kMiB;
constexpr const char* kStaleMarkNotSavedEvent = "stale_mark_not_saved";

}  // namespace

// The control thread also releases the replies to `quorum` writes, so it never waits for a save.
StaleMark::StaleMark(const StateFile& directory, std::uint32_t founding)
    : file_(directory, saved::kStaleBelow, kStaleMarkNotSavedEvent, Duration{}) {
  std::istringstream text(directory.read(saved::kStaleBelow));
  std::uint32_t cluster = 0;
  Position read;
  if (!(text >> cluster >> read.epoch >> read.offset) || cluster != founding) return;
  below_ = read;
  if (text >> read.epoch >> read.offset) record_.confirmed = read;
  MissedWrites missed;
  while (record_.missed.size() < kVotersMax &&
         text >> missed.node >> missed.up_to.epoch >> missed.up_to.offset >> missed.span_ms)
    record_.missed.push_back(missed);
}

void StaleMark::follow(Instant now, std::uint32_t founding, Position below,
                       const StaleRecord& record) {
  file_.poll();
  const bool has_moved = below >= Position{below_.epoch, below_.offset + kStaleMarkStepBytes};
  const bool is_saved = record.confirmed == record_.confirmed && record.missed == record_.missed;
  if (now < next_save_ || (!has_moved && is_saved)) return;
  below_ = below;
  record_ = {record.confirmed, record.missed};
  next_save_ = now + kStaleMarkPause;
  std::string text = std::format("{} {} {}\n{} {}\n", founding, below.epoch, below.offset,
                                 record.confirmed.epoch, record.confirmed.offset);
  for (const MissedWrites& missed : record.missed) {
    text += std::format("{} {} {} {}\n", missed.node, missed.up_to.epoch, missed.up_to.offset,
                        missed.span_ms);
  }
  file_.replace(std::move(text));
}

}  // namespace azimuth
