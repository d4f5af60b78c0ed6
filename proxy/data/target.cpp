#include "proxy/data/target.h"

namespace azimuth {

Target target_of(const Topology& topology) {
  Target target;
  if (topology.vacant()) return target;
  target.epoch = topology.epoch;
  const bool local = topology.primary == topology.local;
  if (local && !topology.source) {
    target.kind = TargetKind::kNear;
    return target;
  }
  const Member& primary = topology.members[static_cast<size_t>(topology.primary)];
  target.kind = topology.followed || local ? TargetKind::kNear : TargetKind::kFar;
  target.node = primary.id;
  target.peer = primary.peer;
  target.address = peer_address(primary.peer);
  return target;
}

}  // namespace azimuth
