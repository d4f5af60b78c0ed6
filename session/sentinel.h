// The SENTINEL command, for clients that find their Redis through Redis Sentinel.
//
// Every node takes writes and reads, so any serving node can be a client's master, and the other
// nodes are its Sentinels. A node that knows no serving node gives replies that make clients try
// their next Sentinel. examples/manual/applications.md lists the libraries. Pure.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "conf/endpoint.h"

namespace azimuth {

// The cluster as it is presented to one client.
struct SentinelView {
  struct Node {
    std::string id;
    Endpoint address;
  };

  std::vector<std::string> names;  // the master names that clients may ask for; the main one first
  Node self;                       // This node. Its address is empty if it has no TCP listener.
  Node master;                     // the node that this client is told to use as its master
  bool serving = false;            // Whether `master` is serving. If not, `master` equals `self`.
  // True if this node is serving, and clients are not being steered away because it is impaired.
  bool self_serving = false;
  std::vector<Node> sentinels;  // the other nodes
};

// Records which SENTINEL subcommand a connection sent first. This serves to recognize node-redis,
// which begins with SENTINELS and needs different answers.
enum class SentinelOpening : std::uint8_t { kNone, kSentinels, kOther };

// Returns the complete reply. `args` begins with "SENTINEL", and `protocol` is 2 or 3. The caller
// keeps `opening` between a connection's commands.
std::string sentinel_reply(const SentinelView& view, std::span<const std::string_view> args,
                           int protocol, SentinelOpening& opening);

// The text of a Sentinel's INFO.
std::string sentinel_info(const SentinelView& view);

// The version of Redis Sentinel that azimuth imitates and reports. Clients use the version to
// decide which commands to send.
inline constexpr std::string_view kSentinelVersion = "7.0.0";

}  // namespace azimuth
