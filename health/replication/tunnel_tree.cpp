// Chooses each member's "source", the node that it replicates from. The leader (the primary's node)
// "moves" a member by sending it an "order" that names a new source. A "copy" is a full resync.
#include "health/replication/tunnel_tree.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "conf/defects.h"
#include "conf/limits.h"
#include "health/base/lookup.h"

namespace azimuth {
namespace {

// A replica leaves its source after this many interrupted copies.
constexpr std::uint64_t kBrokenCopiesMost = 2;

}  // namespace

std::vector<TreeChange> TunnelTree::update(Instant now, const TreeSight& sight) {
  sight_ = sight;
  take_in(now);
  leave_what_is_lost(now);
  const Wanted want = wanted();
  lift(now, want);
  place(now, want);
  place_copies(now, want);
  economize(now, want);
  return std::exchange(changes_, {});
}

TreeOrder TunnelTree::order_of(std::string_view node) const {
  const auto found = links_.find(node);
  if (found == links_.end() || found->second.version == 0) return {};
  return {found->second.version, found->second.source};
}

void TunnelTree::on_copy_wanted(Instant now, std::string_view node, std::uint64_t dataset_bytes) {
  const auto found = links_.find(node);
  if (found == links_.end() || !found->second.source.empty()) return;
  Link& link = found->second;
  // A large copy normally comes from a replica, to spare the primary. Make an exception for a
  // member that was just moved to the primary and then turned out to need a full copy. Otherwise
  // that member would move back and forth.
  const bool sent_here = link.was_in_sync && now < link.since + times_.apart;
  link.asks = true;
  link.large = dataset_bytes >= kSparingCopyBytesMin && !sent_here;
  if (link.asked == kNever) link.asked = now;
}

std::set<std::string> TunnelTree::copied_elsewhere() const {
  std::set<std::string> nodes;
  for (const auto& [id, link] : links_) {
    if (link.asks || !link.source.empty()) nodes.insert(id);
  }
  return nodes;
}

const TreeNode* TunnelTree::find(std::string_view node) const {
  return find_by(sight_.nodes, &TreeNode::id, node);
}

// Updates `links_` by comparing each member's report with its last order.
void TunnelTree::take_in(Instant now) {
  std::erase_if(links_, [&](const auto& entry) { return find(entry.first) == nullptr; });
  for (const TreeNode& node : sight_.nodes) {
    const auto [at, is_new] = links_.try_emplace(node.id);
    Link& link = at->second;
    if (is_new) {
      link.since = now;
      link.maybe.insert(std::string());
    }
    // A member that gossip suspects of being down counts as present if it still reports to the
    // leader, since most such suspicions turn out to be wrong.
    const bool present = node.alive || node.heard;
    if (present && !link.present && !fit(node)) link.placed = false;
    link.present = present;
    if (node.in_sync) link.held = node.votes ? node.offset : 0;
    // Forget the member's request for a copy once the member is in sync. But not while that request
    // still awaits a source: the report of being in sync may then be older than the request.
    if (fit(node) && !link.asks) link.asked = kNever;
    if (!node.heard) {
      link.settled = false;
    } else if (!node.able) {
      link.source.clear();
      link.version = 0;
      link.maybe = {std::string()};
      link.settled = true;
    } else if (node.version != link.version) {
      link.maybe.insert(node.source);
      link.settled = false;
    } else {
      // Until its first order, a member keeps the source that it had before this leader restarted.
      if (link.version == 0) link.source = node.source;
      link.maybe = {node.source};
      link.settled = node.source == link.source;
    }
  }
  for (const TreeNode& node : sight_.nodes) watch(now, node);
}

// Updates the two signs that the source of `node` is failing. `missing_since` tells how long the
// node has neither received data nor waited in a queue that advances. `broken_before` is the
// baseline for counting the node's interrupted copies.
void TunnelTree::watch(Instant now, const TreeNode& node) {
  Link& link = links_.at(node.id);
  const bool there = fit(node) && link.settled;
  const bool hopeful = node.copying || (node.waits && is_busy(link.source));
  if (there || !node.alive)
    link.missing_since = kNever;
  else if (link.missing_since == kNever || hopeful)
    link.missing_since = now;
  if (!node.heard) return;
  // Reset the baseline for counting broken copies. A copy is not blamed on the current source if it
  // broke while the member was changing sources, or before the member was last in sync.
  const bool fresh = there || !link.settled || now < link.since + times_.moving;
  if (fresh || node.copies_broken < link.broken_before.value_or(UINT64_MAX))
    link.broken_before = node.copies_broken;
}

// Whether `source` is sending a full copy to some member, or is about to. While that is so, the
// members queued at `source` do not time out. They still cannot wait forever: if the first member's
// copy never begins, that member times out and leaves the source.
bool TunnelTree::is_busy(const std::string& source) const {
  return std::ranges::any_of(sight_.nodes, [&](const TreeNode& each) {
    const Link& link = links_.at(each.id);
    const bool in_front = each.alive && each.heard && !each.in_sync && !each.waits;
    return in_front && link.settled && link.source == source;
  });
}

std::string TunnelTree::lost(Instant now, const std::string& source, bool copies) const {
  const TreeNode* node = find(source);
  if (node == nullptr || (!node->alive && !node->heard)) return source + " is gone";
  if (node->leaving) return source + " is about to leave";
  const Link& link = links_.at(source);
  // A source that was itself just moved gets time to come back in sync. Sending the order,
  // connecting, Redis's handshake and reporting back take about eight round trips in total.
  const Duration moving = std::max(times_.moving, Duration{8 * node->round_trip.ms});
  const bool moves = link.version != 0 && now < link.since + moving;
  const bool just_begun = now < began_ + moving + moving;
  if (node->in_sync || copies || moves || (!node->heard && just_begun)) return {};
  return source + (node->heard ? " is not in sync" : " does not answer");
}

void TunnelTree::leave_what_is_lost(Instant now) {
  for (const TreeNode& node : sight_.nodes) {
    Link& link = links_.at(node.id);
    if (link.source.empty()) continue;
    std::string why = lost(now, link.source, node.copying);
    if (why.empty() && now >= link.missing_since + times_.moving && is_ahead(node, link.source))
      why = link.source + " is behind it";
    if (why.empty()) {
      why = why_no_data(now, node);
      if (why.empty()) continue;
      link.shunned = link.source;
      link.shunned_until = now + times_.shun;
    }
    order(now, node.id, {}, std::move(why));
  }
}

std::string TunnelTree::why_no_data(Instant now, const TreeNode& node) const {
  const Link& link = links_.at(node.id);
  if (now >= link.missing_since + times_.patience) return "no stream comes from " + link.source;
  if (node.heard && node.copies_broken >= link.broken_before.value_or(0) + kBrokenCopiesMost)
    return "copies from " + link.source + " come to nothing";
  return leads_to_itself(node.id) ? link.source + " feeds from it" : std::string();
}

// Whether `node` is out of sync and has more data than `source`, as a former primary may have. A
// full sync from a lagging source would erase the `quorum` writes in a restarted voter's files
// (I5). Such a voter reports the offset of its last checkpoint. But the voter may have no
// checkpoint, or may not have reported yet. So the offset that it reported when it was last in sync
// (`held`) counts as well.
bool TunnelTree::is_ahead(const TreeNode& node, const std::string& source) const {
  const TreeNode* feeder = find(source);
  return !node.in_sync && !node.copying && feeder->heard &&
         std::max(node.offset, links_.at(node.id).held) > feeder->offset;
}

// Whether following the sources from `node` leads back to `node`. This leader's orders never create
// such a ring, but a new leader adopts whatever sources the members report. No other check would
// notice a ring, because all its members report a working link.
bool TunnelTree::leads_to_itself(const std::string& node) const {
  std::string at = links_.at(node).source;
  for (std::size_t hops = 0; hops <= links_.size() && at != node; ++hops) {
    const auto link = links_.find(at);
    // The chain ends at the primary, or at a member that is gone.
    if (link == links_.end()) return false;
    at = link->second.source;
  }
  return at == node;
}

// Picks the candidate from which `dependants` are to replicate. Voters are preferred, since some
// voters must replicate directly from the primary anyway. Among equals, the candidate that is
// already the source of the most dependants wins, so that few of them have to move.
std::string TunnelTree::head_of(const Names& candidates, const Names& dependants) const {
  const auto rank = [&](const std::string& id) {
    const auto is_fed = [&](const std::string& each) { return links_.at(each).source == id; };
    return std::tuple(find(id)->votes, std::ranges::count_if(dependants, is_fed),
                      links_.at(id).source.empty());
  };
  return candidates.empty() ? std::string() : *std::ranges::max_element(candidates, {}, rank);
}

// Returns the ideal source of each member, given the members' locations and health.
TunnelTree::Wanted TunnelTree::wanted() const {
  Wanted want;
  using RegionAndZone = std::pair<std::string, std::string>;
  std::map<RegionAndZone, Names> zones;  // the members in each zone
  for (const TreeNode& node : sight_.nodes) {
    want[node.id];
    const bool near = node.region == sight_.region && node.zone == sight_.zone;
    if (sight_.wanted && !near && node.able) zones[{node.region, node.zone}].push_back(node.id);
  }
  std::map<std::string, Names> heads;  // for each region, the members that feed its zones
  for (const auto& [place, all] : zones) {
    Names able = all;
    std::erase_if(able, [&](const std::string& id) { return !fit(*find(id)); });
    const std::string head = head_of(able, all);
    for (const std::string& id : all) want[id] = id == head ? std::string() : head;
    if (!head.empty()) heads[place.first].push_back(head);
  }
  for (const auto& [region, of_zones] : heads) {
    if (region == sight_.region) continue;
    const std::string first = head_of(of_zones, of_zones);
    for (const std::string& id : of_zones) want[id] = id == first ? std::string() : first;
    // If a zone has no healthy, in-sync member to act as its source, its members replicate from
    // `first`, the member that receives the stream for the whole region.
    for (const TreeNode& node : sight_.nodes) {
      const bool alone = node.region == region && want[node.id].empty() && node.id != first;
      if (alone && node.able) want[node.id] = first;
    }
  }
  keep_enough_direct(want);
  return want;
}

TunnelTree::Names TunnelTree::fit_and_direct() const {
  Names names;
  for (const TreeNode& node : sight_.nodes) {
    const bool is_direct = links_.at(node.id).source.empty();
    if (fit(node) && node.votes && is_direct) names.push_back(node.id);
  }
  return names;
}

// Whether the voters in `direct` suffice for `quorum` writes after losing any one of them, or any
// zone but the primary's. `direct` lists the voters that replicate directly from the primary. If
// too few voters are alive and in sync for that goal, it is enough that all of them are in
// `direct`.
bool TunnelTree::enough_direct(const Names& direct) const {
  const std::size_t needed = sight_.direct_needed;
  if (needed == 0 || defective(Defect::kTooFewDirect)) return true;
  std::size_t all = 0;
  std::map<std::pair<std::string, std::string>, std::size_t> fit_in, direct_in;
  for (const TreeNode& node : sight_.nodes) {
    if (!fit(node) || !node.votes) continue;
    ++all;
    ++fit_in[{node.region, node.zone}];
    direct_in[{node.region, node.zone}] += is_in(node.id, direct);
  }
  if (direct.size() < std::min(needed + 1, all)) return false;
  return std::ranges::all_of(fit_in, [&](const auto& entry) {
    const bool near = entry.first == std::pair(sight_.region, sight_.zone);
    return near || direct.size() - direct_in[entry.first] >= std::min(needed, all - entry.second);
  });
}

void TunnelTree::keep_enough_direct(Wanted& want) const {
  Names direct;
  std::vector<const TreeNode*> others;
  for (const TreeNode& node : sight_.nodes) {
    if (!fit(node) || !node.votes) continue;
    if (want[node.id].empty())
      direct.push_back(node.id);
    else
      others.push_back(&node);
  }
  // Prefer voters that replicate from the primary already, then those in its region, then by id.
  const auto rank = [&](const TreeNode* node) {
    return std::pair(!links_.at(node->id).source.empty(), node->region != sight_.region);
  };
  std::ranges::stable_sort(others, {}, rank);
  // Add voters to `direct` until there are enough. Prefer a voter whose addition alone is enough.
  // Not every voter helps: for example, a second voter in zone B does not protect against losing
  // zone B.
  while (!enough_direct(direct) && !others.empty()) {
    auto chosen = std::ranges::find_if(others, [&](const TreeNode* each) {
      Names with_it = direct;
      with_it.push_back(each->id);
      return enough_direct(with_it);
    });
    if (chosen == others.end()) chosen = others.begin();
    direct.push_back((*chosen)->id);
    want[(*chosen)->id].clear();
    others.erase(chosen);
  }
}

// Whether the offsets of `node` and `source` are close enough for `node` to change its source.
// After a full copy, a member must first catch up at its current source, since another member's
// backlog may not reach back far enough.
bool TunnelTree::are_abreast(const TreeNode& node, const std::string& source) const {
  const TreeNode* const feeder = find(source);
  return feeder == nullptr || (feeder->offset + kTunnelMoveLagBytesMax >= node.offset &&
                               node.offset + kTunnelMoveLagBytesMax >= feeder->offset);
}

// Orders more voters to replicate directly from the primary, if too few do so for `quorum` writes.
// These orders are not rate-limited.
void TunnelTree::lift(Instant now, const Wanted& want) {
  Names direct = fit_and_direct();
  // Do not count a voter that was ordered to replicate from the primary, but has not confirmed that
  // order in time.
  std::erase_if(direct, [&](const std::string& id) {
    const Link& link = links_.at(id);
    return !link.settled && now >= link.since + times_.moving;
  });
  for (const TreeNode& node : sight_.nodes) {
    if (enough_direct(direct)) return;
    if (!fit(node) || !node.votes || !want.at(node.id).empty()) continue;
    const std::string& source = links_.at(node.id).source;
    if (source.empty() || (!node.intact && !are_abreast(node, source))) continue;
    order(now, node.id, {}, "too few replicate straight from the primary");
    direct.push_back(node.id);
  }
}

// Chooses the first source for members that have just joined or returned, and do not replicate yet.
void TunnelTree::place(Instant now, const Wanted& want) {
  for (const TreeNode& node : sight_.nodes) {
    Link& link = links_.at(node.id);
    if (!node.alive || std::exchange(link.placed, true)) continue;
    const std::string& source = want.at(node.id);
    if (fit(node) || node.copying || source.empty() || source == link.source) continue;
    if (!is_ahead(node, source) && may_feed(now, source, node.id))
      order(now, node.id, source, "its first place");
  }
}

// Chooses a source for each member that asks for a full copy, even if place() has already handled
// that member. For example, a Redis that restarts empty then gets its copy from a healthy member
// nearby, and not from a primary in another region.
void TunnelTree::place_copies(Instant now, const Wanted& want) {
  for (const TreeNode& node : sight_.nodes) {
    Link& link = links_.at(node.id);
    if (!link.asks) continue;
    // While a nearby member is receiving a copy, keep `node` waiting, so that `node` can copy from
    // that neighbour afterwards. This wait needs no timeout, since Redis itself aborts a stalled
    // copy. Do not wait for a neighbour whose copy has broken before, as its copy may break again.
    const auto is_copied = [&](const TreeNode& each) {
      const std::uint64_t broken = links_.at(each.id).broken_before.value_or(0);
      return each.copying && each.copies_broken <= broken && is_near(now, each, node);
    };
    if (std::ranges::any_of(sight_.nodes, is_copied)) link.asked = now;
    const auto can_copy = [&](const std::string& source) {
      return !source.empty() && !is_ahead(node, source) && may_feed(now, source, node.id);
    };
    const std::string& nearest = want.at(node.id);
    if (can_copy(nearest)) {
      link.asks = false;
      order(now, node.id, nearest, nearest + " can copy to it from near");
      continue;
    }
    if (may_have_nearer(now, node)) continue;
    link.asks = false;
    // A large copy normally comes from a replica. But if `node` has just left a source that sent no
    // data, the primary sends the copy.
    const bool spares = link.large && now >= link.shunned_until;
    const std::string other = spares ? instead_of_primary(now, node) : std::string();
    if (can_copy(other)) order(now, node.id, other, other + " copies to it, to spare the primary");
  }
}

// Returns a replica that can send `node` its copy and is no farther away than the primary, or an
// empty id. Among the nearest replicas, picks the one with the fewest replicas of its own. After
// the copy, `node` moves to its ideal source by a partial sync.
std::string TunnelTree::instead_of_primary(Instant now, const TreeNode& node) const {
  const auto distance = [&](const std::string& region, const std::string& zone) {
    return region != node.region ? 2 : zone != node.zone ? 1 : 0;
  };
  const int most = distance(sight_.region, sight_.zone);
  std::string best;
  std::pair<int, std::ptrdiff_t> best_rank;
  for (const TreeNode& each : sight_.nodes) {
    const int far = distance(each.region, each.zone);
    const bool may = sight_.wanted && node.able && each.able && far <= most;
    if (!may || is_ahead(node, each.id) || !may_feed(now, each.id, node.id)) continue;
    const auto is_fed = [&](const auto& entry) { return entry.second.source == each.id; };
    const std::pair rank{far, std::ranges::count_if(links_, is_fed)};
    if (!best.empty() && rank >= best_rank) continue;
    best = each.id;
    best_rank = rank;
  }
  return best;
}

// Whether a nearer source for `node` may be available soon. For example, right after an election,
// the nearby members need a moment to get in sync. And if several members join in a new region, the
// first gets its copy from another region, and can then serve the others.
bool TunnelTree::may_have_nearer(Instant now, const TreeNode& node) const {
  const Duration waited = now - links_.at(node.id).asked;
  return std::ranges::any_of(sight_.nodes, [&](const TreeNode& each) {
    if (!is_near(now, each, node)) return false;
    const bool unknown = !each.heard && now < began_ + times_.moving + times_.moving;
    if (each.in_sync || each.intact || unknown) return waited < times_.apart;
    const bool asked = links_.at(each.id).asked != kNever;
    return (each.copying || asked) && waited < times_.shun;
  });
}

// Whether `each` is nearer to `node` than the primary is, and could become the source of `node`.
// Members that still wait for a source themselves are excluded, so that they do not all wait for
// each other.
bool TunnelTree::is_near(Instant now, const TreeNode& each, const TreeNode& node) const {
  const bool far = node.region != sight_.region;
  if (!sight_.wanted || !node.able || (!far && node.zone == sight_.zone)) return false;
  const bool near = each.region == node.region && (far || each.zone == node.zone);
  if (!near || each.id == node.id || !each.alive || !each.able || each.leaving) return false;
  const Link& own = links_.at(node.id);
  const bool shunned = own.shunned == each.id && now < own.shunned_until;
  return !shunned && !links_.at(each.id).asks;
}

// Moves one member to its ideal source to save traffic. Only one moves at a time, since a move
// briefly interrupts replication. A member that ignores its order blocks others only for
// `times_.moving`.
void TunnelTree::economize(Instant now, const Wanted& want) {
  if (sight_.quiet || now < began_ + times_.apart) return;
  for (const TreeNode& node : sight_.nodes) {
    const Link& link = links_.at(node.id);
    const bool moves = link.version != 0 && now < link.since + times_.moving;
    if (node.alive && moves && !link.settled) return;
  }
  for (const TreeNode& node : sight_.nodes) {
    const Link& link = links_.at(node.id);
    const std::string& source = want.at(node.id);
    if (source == link.source || !fit(node) || !link.settled || now < link.since + times_.apart)
      continue;
    if (!are_abreast(node, source.empty() ? link.source : source)) continue;
    if (source.empty()) return order(now, node.id, {}, "it has its place there");
    if (!may_feed(now, source, node.id)) continue;
    Names direct = fit_and_direct();
    std::erase(direct, node.id);
    std::erase_if(direct, [&](const std::string& id) { return !links_.at(id).settled; });
    if (node.votes && !enough_direct(direct)) continue;
    return order(now, node.id, source, source + " is nearer than the primary");
  }
}

// Whether `node` may replicate from `source`. Every member from `source` up to the primary must
// pass fit() and have confirmed its last order. The move must not create a ring or exceed
// kTunnelDepthMax.
bool TunnelTree::may_feed(Instant now, const std::string& source, const std::string& node) const {
  const Link& own = links_.at(node);
  if (own.shunned == source && now < own.shunned_until) return false;
  std::size_t depth = 1;
  for (std::string at = source; !at.empty(); ++depth) {
    const TreeNode* next = find(at);
    if (next == nullptr || !fit(*next) || at == node || depth > kTunnelDepthMax) return false;
    const Link& link = links_.at(at);
    if (!link.settled) return false;
    at = link.source;
  }
  return depth + height_below(node) <= kTunnelDepthMax;
}

// Returns how many levels of replicas may be below `node`, counting every source in Link::maybe.
// The leader's orders never create a cycle of sources. The loop is bounded only in case members
// falsely report one.
std::size_t TunnelTree::height_below(std::string_view node) const {
  std::set<std::string, std::less<>> above{std::string(node)};
  std::size_t height = 0;
  for (; height <= kTunnelDepthMax; ++height) {
    std::set<std::string, std::less<>> below;
    for (const auto& [id, link] : links_) {
      for (const std::string& source : link.maybe)
        if (above.contains(source)) below.insert(id);
    }
    if (below.empty()) break;
    above = std::move(below);
  }
  return height;
}

void TunnelTree::order(Instant now, const std::string& node, const std::string& source,
                       std::string why) {
  Link& link = links_.at(node);
  changes_.push_back({node, link.source, source, std::move(why)});
  link.was_in_sync = find(node)->in_sync;
  link.source = source;
  link.version = ++last_version_;
  link.since = now;
  link.settled = false;
  link.maybe.insert(source);
  // Restart the timeout for the new source.
  link.missing_since = now;
}

}  // namespace azimuth
