// Follows the primary of `azimuth dev`'s cluster, to tell who took over and how long that took.
// Owned by the main thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "conf/instant.h"
#include "proxy/tools/dev_zone.h"

namespace azimuth {

class DevPrimary {
 public:
  // Asks the zones. Returns a sentence if the primary has changed, or else an empty string.
  std::string look(const DevZones& zones);
  // A process of that zone has just ended.
  void on_death(const DevZone& zone);

  // The last one known; null before the first.
  const DevZone* zone() const { return zone_; }
  bool awaits_successor() const { return died_.has_value(); }

 private:
  std::string tell_of(const DevZone& successor) const;

  const DevZone* zone_ = nullptr;
  uint64_t epoch_ = 0;
  Instant confirmed_;  // when it was last seen to lead
  std::optional<Instant> died_, replaced_;
};

}  // namespace azimuth
