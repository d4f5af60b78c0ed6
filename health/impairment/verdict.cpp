#include "health/impairment/verdict.h"

#include <algorithm>
#include <optional>
#include <set>
#include <string_view>
#include <vector>

namespace azimuth::impairment {
namespace {

constexpr int kBadPercentLeast = 10;
constexpr int kTimesWorseLeast = 4;
// A tally with fewer probes than this is ignored. With so few samples, one of two equally lossy
// paths would often look kTimesWorseLeast times worse by chance.
constexpr int kProbesLeast = 50;
// Bad probes must occur in this many different seconds, so that one pause or outage is not enough.
// A short outage touches at most three seconds, and Path ignores longer ones.
constexpr int kBadSecondsLeast = 4;

std::optional<Tally> tally_of(const Voter& from, std::string_view to) {
  const auto found = from.tallies.find(to);
  if (found == from.tallies.end() || found->second.probes < kProbesLeast) return std::nullopt;
  return found->second;
}

int bad_percent(const Tally& tally) { return std::min(100 * tally.bad() / tally.probes, 100); }

bool are_far_better_off(const Voter& one, const Voter& other, int percent) {
  const std::optional<Tally> there = tally_of(one, other.id), back = tally_of(other, one.id);
  return there && back &&
         100 * kTimesWorseLeast * (there->bad() + back->bad()) <=
             percent * (there->probes + back->probes);
}

Impairment::Cause main_cause(const Tally& tally) {
  if (tally.large_lost > tally.late + tally.lost) return Impairment::Cause::kLargeLost;
  return tally.lost > tally.late ? Impairment::Cause::kLost : Impairment::Cause::kLate;
}

}  // namespace

Verdict judge(const std::string& member, std::span<const Voter> voters, int busy_seconds) {
  // Count complaints by zone, not by voter. Voters in one impaired zone reach each other well and
  // everybody else badly, so together they could have healthy members declared impaired. With fewer
  // than three zones, no zone could be outvoted, so each voter then counts as its own zone.
  std::set<std::string_view> zones;
  for (const Voter& voter : voters) zones.insert(voter.zone);
  const auto zone_of = [&](const Voter& voter) -> std::string_view {
    return zones.size() >= 3 ? voter.zone : voter.id;
  };

  std::set<std::string_view> living, complaining;
  std::vector<std::pair<const Voter*, Tally>> complaints;
  for (const Voter& voter : voters) {
    if (voter.alive) living.insert(zone_of(voter));
    std::optional<Tally> tally = tally_of(voter, member);
    if (tally && tally->bad_seconds < kBadSecondsLeast + busy_seconds) tally->late = 0;
    if (!tally || bad_percent(*tally) < kBadPercentLeast || tally->bad_seconds < kBadSecondsLeast)
      continue;
    complaining.insert(zone_of(voter));
    complaints.emplace_back(&voter, *tally);
  }
  if (2 * complaining.size() <= living.size()) return {};

  for (const auto& [one, its] : complaints) {
    for (const auto& [other, theirs] : complaints) {
      const int percent = std::min(bad_percent(its), bad_percent(theirs));
      if (zone_of(*one) == zone_of(*other) || !are_far_better_off(*one, *other, percent)) continue;
      return {{static_cast<std::uint8_t>(percent), main_cause(its)}, one->id + " and " + other->id};
    }
  }
  return {};
}

}  // namespace azimuth::impairment
