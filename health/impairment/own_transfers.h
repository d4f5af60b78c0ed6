// Records when a member's own transfers may have filled its network link: a full copy, a backup,
// the writes that a replica has missed, or a surge of a primary's load. Probes queue behind those
// bytes, and would do so at any other member that took the work over. Pure.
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
  // Records that this member's own probes are late or lost. Call every second while that lasts.
  void on_trouble(Instant now);
  // Returns how many of the seconds that a Tally covers were affected by a transfer.
  int busy_seconds(Instant now) const;

 private:
  void on_load(Instant now, std::uint64_t kib_per_second);

  std::set<std::int64_t> busy_;  // the affected seconds, counted from the clock's origin
  // The smallest lag of each replica since it came online, by the replica's "ip:port".
  std::map<std::string, std::uint64_t> least_lag_bytes_;
  // What Redis sent as the primary, in KiB/s, by second. Holds the last seconds without trouble.
  std::map<std::int64_t, std::uint64_t> calm_load_;
  Instant troubled_until_{};
};

}  // namespace azimuth::impairment
