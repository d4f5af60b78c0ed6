// The replicas that a primary names, without those that a client's WAIT does not count, such as
// azimuth's taps, which name port 0. Redisson waits for as many as are named. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace azimuth {

struct CountedReplicas {
  std::ptrdiff_t most = PTRDIFF_MAX;
  bool filtered = false;  // the others acknowledge offset 0 (health/replication/ack_filter.h)
};

// Of the text of INFO: its slaveN lines, and what it counts.
std::string info_of_counted(std::string_view text, CountedReplicas counted);
// Of the whole reply to ROLE; any other comes back as it is.
std::string role_of_counted(const std::string& reply, CountedReplicas counted);

}  // namespace azimuth
