// How much memory a Redis can spare for the writes that it keeps for its replicas. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>

#include "conf/limits.h"
#include "session/info_fields.h"

namespace azimuth {

inline constexpr std::uint64_t kStockBufferBytes = 256 * kMiB;  // Redis's own limit for a replica

struct MemoryRoom {
  std::uint64_t data_bytes = 0;  // the memory in use, without the backlog and replicas' buffers
  // Half of the memory that the data leaves free; 0 if unknown. The other half is for the pages
  // that are copied while Redis has a forked child. A Redis that evicts keys keeps taking writes
  // when it is full, so there it is at most half of what is left beside twice the maxmemory.
  std::uint64_t spare_bytes = 0;
  // The memory that the backlog can take beyond its usual size. Unlike a replica's buffer, the
  // backlog counts against maxmemory.
  std::uint64_t spare_backlog_bytes = 0;
  // How much the data and the backlog can take together, beyond the present data, before Redis
  // refuses writes or evicts keys. Unset without a maxmemory, while Redis loads its data, and for a
  // cache with an allkeys-* policy, which is meant to be full.
  std::optional<std::uint64_t> below_maxmemory_bytes = {};
  // The memory for replicas' buffers at a Redis that evicts keys, if it is known that Redis's own
  // limit does not fit beside the data and a fork. Otherwise 0.
  std::uint64_t small_buffer_bytes = 0;
  bool evicts = false;  // Redis has a maxmemory, and evicts keys there
};

// `info` is Redis's INFO. `usable_bytes` is the memory that Redis may use, or 0 if that is unknown.
// INFO does not show a container's limit, so maxmemory is then taken to be 60 % of the memory, or
// 40 % if Redis evicts keys. Without a maxmemory either, only a fraction of the data's size counts
// as spare.
inline MemoryRoom memory_room(const InfoFields& info, std::uint64_t usable_bytes) {
  const auto less = [](std::uint64_t a, std::uint64_t b) { return a - std::min(a, b); };
  const std::uint64_t maxmemory = info.number("maxmemory");
  const std::uint64_t limit = usable_bytes != 0 ? usable_bytes : maxmemory / 3 * 5;
  const std::uint64_t machine = info.number("total_system_memory");
  MemoryRoom room;
  room.data_bytes = less(info.number("used_memory"), info.number("mem_replication_backlog") +
                                                         info.number("mem_clients_slaves"));
  room.spare_bytes = less(limit != 0 ? std::min(limit, machine) : machine, room.data_bytes) / 2;
  room.spare_backlog_bytes = room.spare_bytes;
  if (limit == 0) {
    room.spare_bytes = std::min(room.spare_bytes, std::max(kStockBufferBytes, room.data_bytes / 4));
    room.spare_backlog_bytes = std::min(room.spare_bytes, room.data_bytes / 10);
  }
  if (maxmemory == 0) return room;
  room.spare_backlog_bytes = std::min(room.spare_bytes, less(maxmemory, room.data_bytes) / 2);
  const std::string policy = info.text("maxmemory_policy");
  if (!policy.starts_with("allkeys-") && info.number("loading") == 0) {
    room.below_maxmemory_bytes =
        less(maxmemory, less(room.data_bytes, info.number("mem_aof_buffer")));
  }
  room.evicts = policy != "noeviction";
  if (!room.evicts) return room;
  const std::uint64_t memory =
      std::min(usable_bytes != 0 ? usable_bytes : maxmemory / 2 * 5, machine);
  const std::uint64_t beside_fork = less(less(memory, maxmemory), maxmemory);
  room.spare_bytes = std::min(room.spare_bytes, beside_fork / 2);
  if (usable_bytes != 0 && beside_fork < kStockBufferBytes && memory / 10 < kStockBufferBytes)
    room.small_buffer_bytes = std::max(room.spare_bytes, memory / 10);
  return room;
}

}  // namespace azimuth
