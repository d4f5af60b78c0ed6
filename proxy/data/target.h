// Where a worker's connections to Redis lead: to the primary, wherever that is.
//
// Invariants: derived from the topology; connections that stand when it becomes another one are
// given up, except in a lapse. Owned by one worker.
#pragma once

#include <cstdint>
#include <string>

#include "proxy/net/socket.h"
#include "router/topology.h"

namespace azimuth {

enum class TargetKind : uint8_t {
  kNone,  // nobody leads: requests wait
  kNear,  // this node's own Redis, as long as the lease of the epoch holds; or a followed primary,
          // or a source
  kFar,   // the Redis of another node, by a stream that is good for the epoch
};

struct Target {
  TargetKind kind = TargetKind::kNone;
  uint64_t epoch = 0;
  std::string node;       // kFar, or followed
  std::string peer;       // the same: "host:port"
  SocketAddress address;  // ... the same; of size 0 if it is none

  // Nobody leads, but the primary of `epoch` may get its lease back. Only Backend says so.
  bool lapsed() const { return kind == TargetKind::kNone && epoch != 0; }
  // A new epoch of the same leader concerns the lease, not the connections to its own Redis.
  bool same_place(const Target& other) const {
    if (kind != other.kind) return false;
    return node.empty() || (epoch == other.epoch && peer == other.peer);
  }
};

Target target_of(const Topology& topology);

}  // namespace azimuth
