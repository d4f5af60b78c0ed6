// The records under dns.name, made from the directory for each query. Pure.
//
//   NAME                A, AAAA, SRV   the serving nodes, those of the asker's zone first; SOA, NS
//   ZONE.zone.NAME      A, AAAA, SRV   those of one zone, or all if it has none
//   _redis._tcp.NAME    SRV            also _rediss and _redis-sentinel
//   ID.node.NAME        A, AAAA        the targets of SRV records
//   ID.ns.NAME          A, AAAA        the targets of NS records
//
// A node that the cluster avoids, because it is slow to reach or loses packets, is listed only if
// the answer would otherwise be empty.
#pragma once

#include <cstdint>
#include <string_view>

#include "conf/settings.h"
#include "proxy/base/directory.h"
#include "proxy/control/dns/dns_message.h"

namespace azimuth {

// `sender_ip` has 4 or 16 bytes. `rotation` picks which of equally near nodes comes first.
DnsAnswer answer_dns_query(const DnsSettings& settings, const Directory& directory,
                           const DnsQuery& query, std::string_view sender_ip,
                           std::uint32_t rotation);

}  // namespace azimuth
