// The kinds of connections to Redis, and the traits of each kind. The kinds are kept apart because
// Redis stops a whole connection at the first command that has to wait: under CLIENT PAUSE WRITE,
// or behind a script. Pure.
#pragma once

#include <cstddef>
#include <cstdint>

#include "conf/limits.h"
#include "proxy/base/metrics.h"
#include "router/command_table.h"
#include "router/route.h"

namespace azimuth {

// The size of the largest read request that goes to a replica. It is limited because such a request
// is gathered whole, and cannot stream.
inline constexpr std::size_t kReplicaReadBytesMax = 1 * kMiB;

// kReplica must stay last, because an Identity has one kReplica connection for each replica that it
// reads.
enum class Role : uint8_t {
  kReads,
  kWrites,
  kScripts,
  kQuorum,
  kDedicated,
  kAuth,
  kReplicaSession,  // HELLO, SELECT, PING and their like (judge.h)
  kReplicaAuth,
  kChanges,  // ACL and CONFIG changes at a server that others run (change_upstream.h)
  kReplica,
};

// The number of roles before kDedicated. In each of them, many clients share a connection to the
// primary.
inline constexpr size_t kSharedRoles = static_cast<size_t>(Role::kDedicated);

struct RoleTraits {
  CommandRoute route = CommandRoute::kWrites;  // the label of its commands in the metrics
  bool shared = true;                          // pipelines the commands of many clients
  bool leased = true;          // leads to the primary, and is only used under its lease (I2)
  bool quorum = false;         // its writes and `strong` reads wait for a quorum of replicas
  bool one_at_a_time = false;  // a request leaves only when the one before it is answered
  bool at_replica = false;     // leads to a replica, so it plays no part in outages or hand-overs
  bool tagged = true;          // its replies show data, so their offset may be needed (I4)
  // Many clients depend on the connection. So it may use the connection slots that a remote node
  // keeps in reserve, and losing it counts as an outage of Redis.
  bool essential = true;
  // Back-pressure starts above the high number of unsent bytes, and ends below the low one.
  size_t queue_high_bytes = kUpstreamQueueHighBytes;
  size_t queue_low_bytes = kUpstreamQueueLowBytes;

  bool reads_only() const { return route == CommandRoute::kReads; }
  bool shares_primary() const { return shared && leased; }
};

constexpr RoleTraits traits_of(Role role) {
  switch (role) {
    case Role::kReads:
      return {.route = CommandRoute::kReads};
    case Role::kWrites:
    case Role::kScripts:
      break;
    case Role::kQuorum:
      return {.quorum = true};
    case Role::kDedicated:
      // Back-pressure ends only when the queue is empty, because a large request can be spliced
      // only while nothing else is unsent.
      return {.route = CommandRoute::kDedicated,
              .shared = false,
              .essential = false,
              .queue_high_bytes = kDedicatedQueueHighBytes,
              .queue_low_bytes = 1};
    case Role::kAuth:
      // Redis 8.0.2 and Valkey 8.1.1 do not answer a failed AUTH while an earlier reply is unsent,
      // so logins go one at a time.
      return {.shared = false, .leased = false, .one_at_a_time = true, .tagged = false};
    case Role::kReplicaSession:
      return {.route = CommandRoute::kLocal, .leased = false, .at_replica = true, .tagged = false};
    case Role::kReplicaAuth:
      return {.shared = false,
              .leased = false,
              .one_at_a_time = true,
              .at_replica = true,
              .tagged = false};
    case Role::kChanges:
      return {.shared = false, .leased = false, .at_replica = true, .tagged = false};
    case Role::kReplica:
      return {.route = CommandRoute::kReads, .leased = false, .at_replica = true};
  }
  return {};
}

// The shared connection to the primary that a stateless command belongs on. `row` is null for an
// unknown command.
inline Role role_for(const SessionView& session, const CommandRow* row) {
  if (row != nullptr && is_script(*row)) return Role::kScripts;
  return channel_of(session, row) == Channel::kWrites ? Role::kWrites : Role::kReads;
}

}  // namespace azimuth
