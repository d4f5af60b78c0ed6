// The one rule that says whether a member is impaired (I17). README.md gives the reasons.
//
// A member is impaired if two other voters of its region each find at least a tenth of their probes
// to it bad, while the share of bad probes between those two is at most a quarter as high. The two
// must be in different zones, and most zones must have a voter that complains. Where there are
// fewer than three zones, each voter counts as a zone. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>

#include "health/base/impairment.h"

namespace azimuth::impairment {

// What has become of one voter's probes to one node in the last ten seconds.
struct Tally {
  std::uint16_t probes = 0;
  std::uint16_t late = 0, lost = 0, large_lost = 0;  // a bad probe is counted in one of these
  // The number of different seconds in which at least one probe was bad.
  std::uint16_t bad_seconds = 0;

  int bad() const { return late + lost + large_lost; }
  friend bool operator==(const Tally&, const Tally&) = default;
};
using Tallies = std::map<std::string, Tally, std::less<>>;  // by the id of the probed node

// A voter of the member's region, which may be the member itself.
struct Voter {
  std::string id, zone;
  bool alive = true;
  // The probe results from this voter's last report; empty if that report is too old.
  Tallies tallies = {};
};

struct Verdict {
  Impairment impairment = {};  // `avoided` is for the caller to set
  std::string seen_by = {};    // names the two complaining voters, as in "a1 and b2"
};

Verdict judge(const std::string& member, std::span<const Voter> voters);

}  // namespace azimuth::impairment
