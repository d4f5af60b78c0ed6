// Decides which of the replicas that Sentinels list still count. A Sentinel lists every former
// replica until it gets SENTINEL RESET, and forgets at a restart how long each has been down. So
// this class remembers when each address last showed life. Pure.
#pragma once

#include <cstddef>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "conf/endpoint.h"
#include "conf/instant.h"

namespace azimuth {

// Limits how many servers, and how many Sentinels, azimuth learns from the Sentinels' replies.
inline constexpr std::size_t kDiscoveredMax = 32;
// A discovered server is "gone" once it has been down for this long. Until then it counts as a
// replica that will return. The time outlasts the ten minutes that AzimuthMemberNotInSync waits, so
// that the loss of a replica is still reported.
inline constexpr Duration kServerGoneAfter = seconds(1800);

// A server or a Sentinel, as a Sentinel describes it.
struct ListedServer {
  Endpoint address;
  std::string run_id;      // empty until the Sentinel has read this server's INFO
  bool up = true;          // the Sentinel has reached this server, and does not count it as down
  Duration down_for = {};  // s-down-time, which starts anew when the Sentinel restarts
};

class ListedReplicas {
 public:
  // Takes one Sentinel's whole reply to SENTINEL REPLICAS.
  void on_list(std::span<const ListedServer> list, Instant now);
  // Records other evidence that `address` is in use. Ignores an address that no Sentinel lists.
  void on_alive(const Endpoint& address, Instant now);

  // Returns at most kDiscoveredMax entries of `list`, none of them gone. Those that are up come
  // first, and then those that went down last.
  std::vector<ListedServer> select(std::span<const ListedServer> list, Instant now) const;
  bool is_gone(const Endpoint& address, Instant now) const;
  // Whether `address` has counted as gone, and has shown life since.
  bool has_returned(const Endpoint& address) const;

 private:
  struct Life {
    Instant listed_at;
    Instant alive_at;
    bool seen = false;  // `alive_at` is this node's observation, and not derived from s-down-time
    bool was_gone = false;
  };

  std::map<std::string, Life> lives_;  // by address
};

}  // namespace azimuth
