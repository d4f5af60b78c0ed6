// Another node of the cluster, as gossip knows it. A plain value, passed between threads.
#pragma once

#include <cstdint>
#include <string>

namespace azimuth {

struct PeerNode {
  std::string id;
  // The numeric "host:port" where the node accepts other nodes' connections.
  std::string address;
  std::uint64_t boot = 0;  // a random number that the node draws anew at each start
};

}  // namespace azimuth
