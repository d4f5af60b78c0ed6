// Another node of the cluster, as gossip knows it. A plain value, passed between threads.
#pragma once

#include <cstdint>
#include <string>

namespace azimuth {

struct PeerNode {
  std::string id;
  std::string address;     // numeric "host:port" where it accepts links
  std::uint64_t boot = 0;  // a random number, drawn anew at each start
};

}  // namespace azimuth
