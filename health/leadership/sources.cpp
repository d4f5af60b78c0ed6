// The leader's input to the tunnel tree, which decides from which node each replica takes the
// stream.
#include <algorithm>
#include <utility>

#include "health/leadership/policies.h"

namespace azimuth::policy {

TunnelTree new_tree(const Core& core, Instant now) {
  const auto leases = [&](std::int64_t tenths) {
    return Duration{core.times.lease.ms * tenths / 10};
  };
  return TunnelTree(now, {leases(30), leases(5), leases(100), leases(600)});
}

TreeSight tree_sight(const Core& core, Instant now, bool members_change) {
  TreeSight sight;
  sight.zone = core.settings.zone;
  sight.region = core.settings.region;
  sight.wanted = core.settings.tunnel_tree;
  // WAIT counts voters that replicate straight from the primary, and nobody behind them.
  sight.direct_needed = core.quorum_copies() - 1;
  const std::vector<std::string> count = core.counted();
  sight.quiet = core.hand_over || core.change || members_change || !core.committed();
  for (const auto& [node, known] : core.peers) {
    if (!known.facts.member || core.state.electorate.removes(node)) continue;
    TreeNode each;
    each.id = node;
    each.zone = known.facts.zone;
    each.region = known.facts.region;
    each.votes = std::find(count.begin(), count.end(), node) != count.end();
    each.alive = known.facts.alive;
    each.round_trip = known.round_trip.smoothed();
    // `heard` is the time of the question, and a long line loses some answers.
    const Duration valid =
        std::max(core.times.lease + each.round_trip, Duration{5 * each.round_trip.ms});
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

}  // namespace azimuth::policy
