#include "proxy/group/data_dir/stale_mark.h"

#include <fmt/core.h>

#include <sstream>

#include "conf/limits.h"

namespace azimuth {
namespace {

constexpr Duration kStaleMarkPause = seconds(5);
constexpr std::uint64_t kStaleMarkStepBytes = 4 * kMiB;
constexpr const char* kStaleMarkNotSavedEvent = "stale_mark_not_saved";

}  // namespace

StaleMark::StaleMark(const StateFile& directory, std::uint32_t founding)
    : file_(directory, saved::kStaleBelow, kStaleMarkNotSavedEvent) {
  std::istringstream text(directory.read(saved::kStaleBelow));
  std::uint32_t cluster = 0;
  if (!(text >> cluster >> saved_.epoch >> saved_.offset) || cluster != founding) saved_ = {};
}

void StaleMark::follow(Instant now, std::uint32_t founding, Position position) {
  file_.poll();
  if (now < next_save_ || position < Position{saved_.epoch, saved_.offset + kStaleMarkStepBytes})
    return;
  saved_ = position;
  next_save_ = now + kStaleMarkPause;
  file_.replace(fmt::format("{} {} {}\n", founding, position.epoch, position.offset));
}

}  // namespace azimuth
