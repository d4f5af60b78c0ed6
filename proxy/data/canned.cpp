#include "proxy/data/canned.h"

#include "conf/defects.h"
#include "conf/split_epoch.h"

namespace azimuth {
namespace {

std::string why_unreachable(Canned canned, const Topology& topology, const Connector& connector,
                            bool logged_in) {
  const auto aside = [](std::string_view text) { return " (" + std::string(text) + ")"; };
  if (topology.vacant()) {
    return "there is no primary" + (topology.why.empty() || !logged_in ? "" : aside(topology.why));
  }
  const std::string primary =
      logged_in ? topology.members[static_cast<size_t>(topology.primary)].id + ", the primary,"
                : "the primary";
  if (canned == Canned::kNotCounted && is_split_epoch(topology.epoch)) {
    return "this side of a split has no majority, which `quorum` and `strong` need";
  }
  if (canned == Canned::kNotCounted) {
    return primary + " has not said how many copies a quorum takes: its azimuth may be too old";
  }
  if (connector.over_limit()) {
    return primary +
           " has no connection left for this node (limits.peer_connections_max there; clients that "
           "block or have a connection of their own take one each)";
  }
  return (topology.primary == topology.local ? "Redis" : primary) +
         " has been out of reach for longer than hold_timeout_ms" +
         (connector.refusal().empty() ? "" : aside(error_text(connector.refusal())));
}

}  // namespace

std::string canned_text(Canned canned, const Topology& topology, const Connector& connector,
                        bool logged_in) {
  if (defective(Defect::kUncertainAsUnsent)) canned = Canned::kNotSent;
  switch (canned) {
    case Canned::kUncertain:
      return std::string(kUncertainReply);
    case Canned::kNotSent:
      return "-CLUSTERDOWN azimuth: the connection to Redis was lost before the command was sent "
             "whole; it did not run\r\n";
    case Canned::kNoQuorum:
      return "-UNCERTAIN azimuth: the command ran, but not enough voters were seen to have it in "
             "time\r\n";
    case Canned::kNotShown:
      return "-CLUSTERDOWN azimuth: not enough voters were seen to have what was read, and it may "
             "be lost: read again\r\n";
    case Canned::kHandshake:
      return connector.refusal();
    case Canned::kLostFloor:
      return std::string(kLostFloorReply);
    case Canned::kBehindLoss:
      return std::string(kBehindLossReply);
    case Canned::kAbandoned:
      return "-CLUSTERDOWN azimuth: the command could not be sent before its client had closed; it "
             "did not run\r\n";
    case Canned::kClusterDown:
      if (is_full(connector.refusal())) return connector.refusal();
      break;
    case Canned::kNotCounted:
    case Canned::kNone:
      break;
  }
  return "-CLUSTERDOWN azimuth: " + why_unreachable(canned, topology, connector, logged_in) +
         "; the command did not run\r\n";
}

ErrorKind error_kind(Canned canned) {
  if (canned == Canned::kHandshake) return ErrorKind::kRedis;
  const bool uncertain = canned == Canned::kUncertain || canned == Canned::kNoQuorum;
  return uncertain ? ErrorKind::kUncertain : ErrorKind::kClusterDown;
}

}  // namespace azimuth
