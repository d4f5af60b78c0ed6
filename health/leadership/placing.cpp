// Leadership's side of cluster.prefer: it shows placement.h the members, and begins the hand-over.
#include <utility>

#include "health/leadership/leadership_machine.h"

namespace azimuth {

// Lower is better: the region that an operator has named, then cluster.prefer, then the region of
// the last primary.
std::size_t Leadership::Machine::place_rank(const std::string& node) const {
  const auto found = peers.find(node);
  std::string_view zone = found == peers.end() ? std::string_view() : found->second.facts.zone;
  if (is_self(node)) zone = settings.zone;
  std::size_t rank = settings.prefer.rank(node, zone, region_of(node));
  if (is_outside(node)) rank += settings.prefer.names.size() + 1;
  const std::string_view home = region_of(state.leader);
  return 2 * rank + (home.empty() || region_of(node) == home ? 0 : 1);
}

std::map<std::string, std::size_t> Leadership::Machine::place_ranks(
    const Electorate& electorate) const {
  std::map<std::string, std::size_t> ranks;
  for (const std::string& voter : electorate.voters) ranks[voter] = place_rank(voter);
  return ranks;
}

void Leadership::Machine::placing_progress(Instant now) {
  if (follows(now) && !lead) placement.release();
  if (!is_free_to_move(now) || in_split() || settings.prefer.names.empty())
    return placement.on_rest();
  if (is_outside(settings.node)) return placement.on_rest();  // region_progress() moves it
  const std::size_t own_rank = place_rank(settings.node);
  std::vector<Placement::Candidate> better;
  for (const std::string& node : other_voters(state.electorate)) {
    const Peer* const known = peers.contains(node) ? &peers.at(node) : nullptr;
    const std::size_t rank = place_rank(node);
    if (rank >= own_rank || (known != nullptr && !known->facts.member)) continue;
    Placement::Candidate each{node, rank, unfit(now, node), 0};
    if (each.obstacle.empty() && known != nullptr && known->grant) {
      each.digest = known->grant->prefer_digest;
      each.obstacle = known->grant->reluctant
                          ? node + " has failed to lead, lacks users, or its disk fails"
                          : why_too_old(too_old_for(node), node);
    }
    better.push_back(std::move(each));
  }
  const std::string to = placement.on_tick(now, settings.prefer, std::move(better));
  if (to.empty()) return;
  event("preferred", to + " comes before " + settings.node + " in cluster.prefer");
  if (const Outcome begun = begin_hand_over(now, to); !begun.ok()) {
    event("hand_over_failed", "to " + to + ": " + begun.error().message);
  }
}

Outcome Leadership::Machine::switch_by_hand(Instant now, std::string_view to) {
  if (is_self(to) && leading(now) && lead->ready && !hand_over) {
    placement.pin();
    return Done{};
  }
  Outcome begun = begin_hand_over(now, to);
  // A primary that shuts down hands over the same way, but nobody has chosen its successor.
  if (begun.ok() && hand_over) hand_over->by_hand = !leaving || !to.empty();
  return begun;
}

void Leadership::set_preference(Instant now, Preference preference) {
  if (preference.names != machine_->settings.prefer.names) machine_->placement.release();
  machine_->settings.prefer = std::move(preference);
  machine_->settle(now);
}

const Preference& Leadership::preference() const { return machine_->settings.prefer; }
const std::string& Leadership::placing() const { return machine_->placement.why(); }

}  // namespace azimuth
