// Who is connected straight to a member's Redis, past azimuth: such a client gets -READONLY when
// the primary moves, and a Sentinel holds failovers of its own. Pure.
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
  using ByHost = std::map<std::string, std::uint32_t>;  // connections; at most kHostsMax hosts
  static constexpr std::size_t kHostsMax = 64;

  ByHost clients, sentinels;

  friend bool operator==(const DirectClients&, const DirectClients&) = default;
};

// Reads the reply to CLIENT LIST. `own`: the local addresses of this process's connections, as
// Redis prints them. Connections by a UNIX socket have no address, so they are left out if
// azimuth's own are among them (`own_by_unix`).
DirectClients read_direct_clients(std::string_view list, const std::set<std::string>& own,
                                  bool own_by_unix);

// How long until CLIENT LIST is asked again, after a reply of `bytes`: Redis serves nobody while it
// writes that.
Duration pause_after_list(std::size_t bytes);

// "10.0.0.7 (12) and 10.0.0.8 (3)"
std::string hosts_text(const DirectClients::ByHost& hosts);

// What an operator is to know of the member `node`. `hosts`: by hosts_text(); empty at other nodes.
std::string warn_of_clients(const std::string& node, const std::string& hosts);
std::string warn_of_sentinels(const std::string& node, const std::string& hosts);

}  // namespace azimuth
