// From whom each replica takes the stream: the leader's part, which the tree decides, and each
// node's, which goes by the newest order of its leader and tells what it has carried out.
#include <algorithm>
#include <utility>

#include "health/leadership/leadership_machine.h"

namespace azimuth {
namespace {

// So many starts of a leader in one epoch no datagram outlives.
constexpr std::size_t kBootsLeftMost = 8;

}  // namespace

void Leadership::Machine::tree_progress(Instant now) {
  if (!leading(now) || !lead->ready || in_split()) return;
  for (const TreeChange& moved : lead->tree.update(now, tree_sight(now))) {
    const auto name = [&](const std::string& node) { return node.empty() ? settings.node : node; };
    event("tunnel_source",
          moved.node + " from " + name(moved.from) + " to " + name(moved.to) + ": " + moved.why);
    ++source_changes;
    send_renew(now, moved.node);
  }
}

TreeSight Leadership::Machine::tree_sight(Instant now) const {
  TreeSight sight;
  sight.zone = settings.zone;
  sight.region = settings.region;
  sight.wanted = settings.tunnel_tree;
  // WAIT counts voters that replicate straight from the primary, and nobody behind them.
  sight.direct_needed = quorum_copies() - 1;
  const std::vector<std::string> count = counted();
  sight.quiet = hand_over || change || wished || !committed();
  for (const auto& [node, known] : peers) {
    if (!known.facts.member || state.electorate.removes(node)) continue;
    TreeNode each;
    each.id = node;
    each.zone = known.facts.zone;
    each.region = known.facts.region;
    each.votes = std::find(count.begin(), count.end(), node) != count.end();
    each.alive = known.facts.alive;
    each.round_trip = known.round_trip.smoothed();
    // `heard` is when it was asked, and a long line loses some answers.
    const Duration valid =
        std::max(times.lease + each.round_trip, Duration{5 * each.round_trip.ms});
    if (known.grant && now - known.heard < valid) {
      const Grant& grant = *known.grant;
      each.heard = true;
      each.able = grant.knows_sources;
      each.in_sync = grant.in_sync;
      each.intact = grant.intact;
      each.leaving = grant.leaving;
      each.copying = grant.copying;
      each.waits = grant.waits;
      each.copies_broken = grant.copies_broken;
      each.offset = grant.offset;
      each.version = grant.source_version;
      each.source = grant.source;
    }
    sight.nodes.push_back(std::move(each));
  }
  return sight;
}

// Datagrams overtake each other: an older order of the same life of the leader is void, and so is
// any of a life that it has left; for as long as a datagram may be under way, since the first that
// is heard of a life may be a late one.
void Leadership::Machine::take_source(Instant now, const Renew& renew) {
  if (renew.boot == news.source_boot) {
    if (renew.source_version <= news.source_version) return;
  } else {
    std::deque<BootLeft>& left = news.boots_left;
    std::erase_if(left, [&](const BootLeft& each) { return now >= each.until; });
    const auto is_it = [&](const BootLeft& each) { return each.boot == renew.boot; };
    if (std::any_of(left.begin(), left.end(), is_it)) return;
    if (news.source_boot != 0) left.push_back({news.source_boot, now + times.patience});
    if (left.size() > kBootsLeftMost) left.pop_front();
    news.source_boot = renew.boot;
  }
  news.source_version = renew.source_version;
  if (renew.source_version == 0) return;  // it has just started, and lets things be
  news.source = renew.source == settings.node ? std::string() : renew.source;
}

std::string Leadership::Machine::neighbour() const {
  if (!in_sync()) return view.source;
  for (const auto& [node, known] : peers) {
    const bool near = known.facts.zone == settings.zone && node != state.leader;
    if (near && known.facts.alive && known.facts.member) return node;
  }
  return {};
}

TreeOrder Leadership::Machine::carried_source() const {
  if (carried.epoch != state.accepted) return {};
  TreeOrder told;
  told.source = carried.node == state.leader ? std::string() : carried.node;
  if (told.source == news.source) told.version = news.source_version;
  return told;
}

}  // namespace azimuth
