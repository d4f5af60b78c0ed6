// Hash slots of a Redis Cluster: which arguments of a request are keys, the slot of a key, and the
// errors by which a server turns a request away. Source: Redis's cluster specification. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "router/command_table.h"
#include "router/shard_map.h"

namespace azimuth {

inline constexpr std::size_t kSlotCount = 16384;

// Below kSlotCount. Only the hash tag counts, if the key has one: "{user1}:cart".
std::uint16_t slot_of(std::string_view key) noexcept;

// Fills `keys` with the request's keys or shard channels. `args` is the whole request, starting
// with the command name. A malformed request yields fewer keys or none, and Redis reports the
// error.
void find_keys(const CommandRow& row, std::span<const std::string_view> args,
               std::vector<std::string_view>& keys);

// What AZIMUTH ROUTE says of a request's first key.
struct SlotRoute {
  int slot = -1;   // -1: it has no key
  int shard = -1;  // an index into ShardMap::shards; -1 if no shard has the slot
  std::string primary;
  std::string_view reason = "no-key";  // or "slot", "several-slots", "unassigned"
  bool one_key = false;
};
// `row` is null for an unknown command.
SlotRoute route_by_slot(const ShardMap& map, const CommandRow* row,
                        std::span<const std::string_view> args);

// Returns the -CROSSSLOT reply for a command or transaction that needs both keys atomically.
std::string cross_slot_reply(std::string_view first, std::string_view second);

// A parsed -MOVED or -ASK error; the request did not run. Other refusals are in transient.h.
struct Redirect {
  enum class Kind : std::uint8_t {
    kNone,   // it is no redirect
    kMoved,  // the slot belongs to another server
    kAsk,    // the key has gone ahead to another server
  };
  Kind kind = Kind::kNone;
  // `host` points into the reply, without IPv6 brackets. If empty, it means the host that replied.
  std::uint16_t slot = 0;
  std::string_view host;
  std::uint16_t port = 0;
};
// Only the servers' exact wordings count, since a script that has run may return a similar error.
Redirect redirect_of(std::string_view reply) noexcept;

}  // namespace azimuth
