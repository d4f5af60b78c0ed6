// The words of the errors that azimuth gives instead of Redis's reply. Pure.
#pragma once

#include <string>
#include <string_view>

#include "proxy/base/metrics.h"
#include "proxy/redis/connector.h"
#include "proxy/redis/entry.h"
#include "router/topology.h"

namespace azimuth {

inline constexpr std::string_view kUncertainReply =
    "-UNCERTAIN azimuth: the connection to Redis was lost after the command was sent; it may have "
    "run\r\n";

inline constexpr std::string_view kBehindLossReply =
    "-CLUSTERDOWN azimuth: a command in front of it was lost; the command did not run\r\n";

inline constexpr std::string_view kLostFloorReply =
    "-TRYAGAIN azimuth: something that this session has written or read was lost in a failover; "
    "this command did not run\r\n";

inline constexpr std::string_view kSupersededReply =
    "-TRYAGAIN azimuth: what this session has written or read during a split may have given way to "
    "a later write; this command did not run\r\n";

// The whole RESP reply. `connector` belongs to the connection that the request was queued on.
// Only a client that is `logged_in` is told the names of nodes (I9).
std::string canned_text(Canned canned, const Topology& topology, const Connector& connector,
                        bool logged_in);
// Its label in azimuth_errors_total.
ErrorKind error_kind(Canned canned);

}  // namespace azimuth
