#include "proxy/tools/dev_primary.h"

#include "proxy/base/clock.h"

namespace azimuth {
namespace {

// A successor may lead before the kernel has reported the death. Only after this long is a change
// without a death taken for a switchover.
constexpr Duration kDeathIsKnownWithin = seconds(1);

}  // namespace

std::string DevPrimary::look(const DevZones& zones) {
  const Instant now = clock_now();
  if (zone_ != nullptr && !died_ && epoch_led_by(*zone_) == epoch_) {
    confirmed_ = now;
    return "";
  }
  for (const auto& zone : zones) {
    const uint64_t epoch = epoch_led_by(*zone);
    if (epoch <= epoch_) continue;
    if (!replaced_) replaced_ = clock_now();
    if (zone_ != nullptr && !died_ && now < *replaced_ + kDeathIsKnownWithin) return "";
    std::string news = tell_of(*zone);
    zone_ = zone.get();
    epoch_ = epoch;
    confirmed_ = now;
    died_ = replaced_ = std::nullopt;
    return news;
  }
  return "";
}

std::string DevPrimary::tell_of(const DevZone& successor) const {
  const bool same = &successor == zone_;
  if (zone_ == nullptr || !died_) return same ? "" : successor.name + " is the primary now";
  const std::string took = *died_ < *replaced_
                               ? " after " + std::to_string((*replaced_ - *died_).ms)
                               : " within " + std::to_string((*replaced_ - confirmed_).ms);
  return successor.name + (same ? " is the primary again" : " took over from " + zone_->name) +
         took + " ms";
}

void DevPrimary::on_death(const DevZone& zone) {
  if (&zone == zone_ && !died_) died_ = clock_now();
}

}  // namespace azimuth
