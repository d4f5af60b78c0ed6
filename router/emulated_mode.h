// Lets a listener present a Redis Cluster as a single Redis, or a single Redis as a cluster. Client
// libraries detect the kind of server from the replies to INFO, HELLO and CLUSTER. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "conf/settings.h"
#include "router/command_table.h"

namespace azimuth {

enum class EmulatedMode : std::uint8_t {
  kNone,
  kSingle,   // a single Redis, although a Redis Cluster is behind the listener
  kCluster,  // listen.cluster_mode: a cluster whose one node has all slots
};
// Returns the mode that a listener claims. `listener` is an index into Settings::listen.
EmulatedMode emulated_mode_of(const Settings& settings, std::size_t listener);

// These rewrite the text of INFO, or the complete reply to HELLO, so that the server appears to run
// in `mode`.
std::string emulated_info(std::string text, EmulatedMode mode);
std::string emulated_hello(std::string reply, EmulatedMode mode);

inline constexpr std::string_view kClusterDisabledReply =
    "-ERR This instance has cluster support disabled\r\n";

struct EmulatedNode {
  std::string id;  // 40 hexadecimal digits
  Endpoint address;
  bool tls = false;
};
// Returns the complete reply that a listener in EmulatedMode::kCluster gives to a CLUSTER
// subcommand, or to READONLY, READWRITE, ASKING or CLUSTERSCAN. The number of `args` must be valid
// for the command. `protocol` is the RESP version, 2 or 3.
std::string emulated_cluster_reply(const CommandRow& row, std::span<const std::string_view> args,
                                   const EmulatedNode& node, int protocol);

}  // namespace azimuth
