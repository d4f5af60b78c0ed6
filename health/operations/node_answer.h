// What came of trying one address of the cluster by TCP and by UDP. Plain values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "health/gossip/clock_sight.h"
#include "health/gossip/gossip.h"

namespace azimuth {

struct NodeAnswer {
  enum class Tcp : std::uint8_t {
    kUnreachable,  // no connection: no route, a firewall, or a name that does not resolve
    kNotListening,
    kSilent,    // connected, and no answer in time
    kOtherKey,  // an azimuth, which has another cluster key
    kRefuses,   // the handshake failed for another reason
    kAnswers,
  };

  std::string address;  // "host:port"
  Tcp tcp = Tcp::kUnreachable;
  std::string detail = {};  // the cause, unless `tcp` is kAnswers
  bool udp = false;         // it answers under this cluster's key and name
  // Empty, or 0, where neither the node nor gossip has told. `cluster` comes by TCP alone.
  std::string id = {}, cluster = {};
  std::uint64_t boot = 0;
  std::optional<ClockSight::Ahead> clock = {};  // how far its clock is ahead of this machine's
  // Its own record, then those of the nodes that it knows. Empty unless it was asked by UDP.
  std::vector<NodeRecord> records = {};
};

}  // namespace azimuth
