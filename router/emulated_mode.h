// What kind of server a listener claims to be, where that differs from the one behind it. Client
// libraries choose their mode by INFO, HELLO and CLUSTER. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "conf/settings.h"
#include "router/command_table.h"

namespace azimuth {

enum class Pose : std::uint8_t {
  kNone,
  kSingle,   // in front of a Redis Cluster
  kCluster,  // listen.cluster_mode: a cluster whose one node has all slots
};
// `listener` indexes Settings::listen.
Pose pose_of(const Settings& settings, std::size_t listener);

// The text of INFO, and the whole reply to HELLO, with the mode that `pose` claims.
std::string posed_info(std::string text, Pose pose);
std::string posed_hello(std::string reply, Pose pose);

inline constexpr std::string_view kClusterDisabledReply =
    "-ERR This instance has cluster support disabled\r\n";

struct PosedNode {
  std::string id;  // 40 hexadecimal digits
  Endpoint address;
  bool tls = false;
};
// The whole reply of kCluster to a subcommand of CLUSTER, READONLY, READWRITE, ASKING or
// CLUSTERSCAN. `args` must fit the row's arity. `protocol` is 2 or 3.
std::string posed_cluster_reply(const CommandRow& row, std::span<const std::string_view> args,
                                const PosedNode& node, int protocol);

}  // namespace azimuth
