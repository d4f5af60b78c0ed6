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

// Returns the hash slot of `key`, which is below kSlotCount. If the key has a hash tag, like
// "user1" in "{user1}:cart", only the tag is hashed.
std::uint16_t slot_of(std::string_view key) noexcept;

// Fills `keys` with the request's keys or shard channels. `args` is the whole request, starting
// with the command name. A malformed request yields fewer keys or none, and Redis reports the
// error.
void find_keys(const CommandRow& row, std::span<const std::string_view> args,
               std::vector<std::string_view>& keys);

// The slot and the shard of a request's first key, as AZIMUTH ROUTE reports them.
struct SlotRoute {
  int slot = -1;   // -1 if the request has no key
  int shard = -1;  // an index into ShardMap::shards; -1 if no shard has the slot
  std::string primary;
  // One of "no-key", "slot", "several-slots" and "unassigned".
  std::string_view reason = "no-key";
  bool one_key = false;
};
// Looks up the slot and the shard of the first key in `args`. `row` is the entry in the command
// table, or null for an unknown command.
SlotRoute route_by_slot(const ShardMap& map, const CommandRow* row,
                        std::span<const std::string_view> args);

// Returns the -CROSSSLOT reply for a command or transaction that needs both keys atomically.
std::string cross_slot_reply(std::string_view first, std::string_view second);

// A parsed -MOVED or -ASK error; the request did not run. Other refusals are in transient.h.
struct Redirect {
  enum class Kind : std::uint8_t {
    kNone,   // the reply is not a redirect
    kMoved,  // the slot belongs to another server
    kAsk,    // the slot is migrating; ask the importing server for this key
  };
  Kind kind = Kind::kNone;
  // `host` points into the reply, without IPv6 brackets. If empty, it means the host that replied.
  std::uint16_t slot = 0;
  std::string_view host;
  std::uint16_t port = 0;
};
// Parses a -MOVED or -ASK error, and returns Kind::kNone for any other reply. Only Redis's exact
// format is accepted, because a script that has already run may return a similar error of its own.
Redirect redirect_of(std::string_view reply) noexcept;

}  // namespace azimuth
