#include "proxy/control/dev_primary.h"

#include <utility>

#include "proxy/base/clock.h"

namespace azimuth {

std::string DevPrimary::look(const DevZones& zones) {
  if (zone_ != nullptr && !died_ && epoch_led_by(*zone_) == epoch_) return "";
  for (const auto& zone : zones) {
    const uint64_t epoch = epoch_led_by(*zone);
    if (epoch <= epoch_) continue;
    epoch_ = epoch;
    const DevZone* const before = std::exchange(zone_, zone.get());
    const std::optional<Instant> died = std::exchange(died_, std::nullopt);
    if (before == nullptr || !died)
      return before == zone_ ? "" : zone->name + " is the primary now";
    const std::string took = " after " + std::to_string((clock_now() - *died).ms) + " ms";
    if (before == zone_) return zone->name + " is the primary again" + took;
    return zone->name + " took over from " + before->name + took;
  }
  return "";
}

void DevPrimary::on_death(const DevZone& zone) {
  if (&zone == zone_ && !died_) died_ = clock_now();
}

}  // namespace azimuth
