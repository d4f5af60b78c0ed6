// The traffic on this node's links to each peer, summed over all workers, for /status and /metrics.
// Pure.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "proxy/peer/link_traffic.h"

namespace azimuth {

// Traffic in one direction.
struct WayReport {
  std::array<uint64_t, kLinkKinds> plain{}, wire{};  // bytes before and after zstd, by LinkKind
  double zstd_seconds = 0;
};

struct PeerReport {
  std::string node, zone;
  int64_t packed_links = 0;   // links on which this node compresses
  int64_t starved_links = 0;  // links on which it lacks the memory to compress
  int64_t level = 0;          // the highest zstd level of the compressing links; 0 if none
  uint64_t skipped = 0;       // bytes sent uncompressed because they do not shrink
  uint64_t passed = 0;        // bytes sent uncompressed for lack of memory
  WayReport out, in;
};

// Adds one worker's counters to `peers`. New peers are appended in the order of first contact.
void add_traffic(std::vector<PeerReport>& peers, const LinkTraffic& traffic);

}  // namespace azimuth
