// Decides whether a member is impaired: alive, but slow to reach or losing packets (I17). README.md
// gives the reasons for the rule.
//
// A probe is bad if it is late or lost. A voter "complains" about a member if at least a tenth of
// its probes to that member are bad. A member M is impaired if all of the following hold:
// - Two other voters A and B of M's region complain about M, and are in different zones.
// - The share of bad probes between A and B is at most a quarter of that in their probes to M.
// - Most zones have a voter that complains about M.
//
// Where there are fewer than three zones, each voter counts as a zone. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>

#include "conf/instant.h"
#include "health/base/impairment.h"

namespace azimuth::impairment {

inline constexpr Duration kTallyWindow = seconds(10);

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
  Impairment impairment = {};  // judge() leaves `impairment.avoided` for the caller to set
  std::string seen_by = {};    // names the two complaining voters, as in "a1 and b2"
};

// `busy_seconds` is the number of seconds in kTallyWindow in which the member's own transfers may
// have made probes late. Lost probes still count, because TCP backs off before it loses many.
Verdict judge(const std::string& member, std::span<const Voter> voters, int busy_seconds);

}  // namespace azimuth::impairment
