// Records when a member's own transfers may have filled its network link: a full copy, a backup, or
// the writes that a replica has missed. Probes queue behind those bytes, and would do so at any
// other member that took the work over. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "conf/instant.h"
#include "session/info_fields.h"

namespace azimuth::impairment {

class OwnTransfers {
 public:
  // Looks for transfers in the local Redis's latest reply to INFO. Call about once a second.
  void on_info(Instant now, const InfoFields& info);
  // Records that a transfer is under way. Call at least every three seconds while it advances.
  void on_transfer(Instant now);
  // Returns how many of the seconds that a Tally covers were affected by a transfer.
  int busy_seconds(Instant now) const;

 private:
  std::set<std::int64_t> busy_;  // the affected seconds, counted from the clock's origin
  // The smallest lag of each replica since it came online, by the replica's "ip:port".
  std::map<std::string, std::uint64_t> least_lag_bytes_;
};

}  // namespace azimuth::impairment
