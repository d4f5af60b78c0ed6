// Finds the clients that bypass azimuth and connect straight to a member's Redis. Such a client
// gets -READONLY when the primary moves, and a Sentinel runs its own failovers. Pure.
//
// Source: catClientInfoString in Redis's networking.c; sentinelSetClientName in its sentinel.c.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "conf/instant.h"

namespace azimuth {

struct DirectClients {
  // The number of connections from each host, for at most kHostsMax hosts.
  using ByHost = std::map<std::string, std::uint32_t>;
  static constexpr std::size_t kHostsMax = 64;

  ByHost clients, sentinels;
  // Some client is not known to be a monitor or a replica, or Redis's clients cannot be listed.
  bool may_write = false;

  friend bool operator==(const DirectClients&, const DirectClients&) = default;
};

// Parses `list`, the reply to CLIENT LIST, and counts the connections that are not azimuth's. `own`
// has the local addresses of azimuth's connections, as Redis prints them. Pass `own_by_unix` if
// azimuth connects by a UNIX socket. All UNIX connections are then ignored, because they have no
// address that would tell them apart.
DirectClients read_direct_clients(std::string_view list, const std::set<std::string>& own,
                                  bool own_by_unix);

// Returns how long to wait before the next CLIENT LIST, after a reply of `bytes` bytes. A larger
// reply means a longer wait, because Redis serves nobody while it builds the reply.
Duration pause_after_list(std::size_t bytes);

// Lists the hosts with their connection counts, as in "10.0.0.7 (12) and 10.0.0.8 (3)".
std::string hosts_text(const DirectClients::ByHost& hosts);

// These return warnings about the member `node`. `hosts` comes from hosts_text(), and is empty if
// `node` is not this node.
std::string warn_of_clients(const std::string& node, const std::string& hosts);
std::string warn_of_sentinels(const std::string& node, const std::string& hosts);

}  // namespace azimuth
