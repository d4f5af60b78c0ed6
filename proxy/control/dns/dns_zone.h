// Answers DNS queries for the domain in dns.name (NAME below). The records are built for each query
// from the directory, which lists the addresses at which the nodes serve clients. Pure.
//
//   NAME                A, AAAA, SRV   the serving nodes, those of the asker's zone first; SOA, NS
//   ZONE.zone.NAME      A, AAAA, SRV   the serving nodes in ZONE, or all if ZONE has none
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

// Returns the records that answer `query`. `sender_ip` is the sender's address in binary form (4 or
// 16 bytes), and is used to guess the client's zone. Nodes that are equally near to the client are
// rotated by `rotation` places, which spreads clients over them.
DnsAnswer answer_dns_query(const DnsSettings& settings, const Directory& directory,
                           const DnsQuery& query, std::string_view sender_ip,
                           std::uint32_t rotation);

}  // namespace azimuth
