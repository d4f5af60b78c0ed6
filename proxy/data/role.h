// The kinds of connections to Redis, a row each. They are kept apart because Redis stops a whole
// connection at the first command that has to wait: under CLIENT PAUSE WRITE, or behind a script.
// Pure.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

#include "proxy/base/metrics.h"
#include "router/command_table.h"
#include "router/route.h"

namespace azimuth {

// kReplica stays last: an identity has one such connection for each seat.
enum class Role : uint8_t {
  kReads,
  kWrites,
  kScripts,
  kQuorum,
  kDedicated,
  kAuth,
  kNearby,
  kNearbyLogin,
  kReplica,
};

struct RoleTraits {
  CommandRoute route = CommandRoute::kWrites;  // the label of its commands in the metrics
  bool shared = true;                          // pipelines the commands of many clients
  bool leased = true;          // leads to the primary, and is only used under its lease (I2)
  bool quorum = false;         // every reply waits for the voters
  bool one_at_a_time = false;  // a request leaves only when the one before it is answered
  bool at_replica = false;     // says nothing of the primary, and needs no hand-over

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
      return {.route = CommandRoute::kDedicated, .shared = false};
    case Role::kAuth:
      // Redis 8.0.2 and Valkey 8.1.1 do not answer a failed AUTH behind a reply that has not left.
      return {.shared = false, .leased = false, .one_at_a_time = true};
    case Role::kNearby:
      return {.route = CommandRoute::kLocal, .leased = false, .at_replica = true};
    case Role::kNearbyLogin:
      return {.shared = false, .leased = false, .one_at_a_time = true, .at_replica = true};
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
