// How much memory a Redis can spare for the writes that it keeps for its replicas. Pure.
#pragma once

#include <algorithm>
#include <cstdint>

#include "conf/limits.h"
#include "session/info_fields.h"

namespace azimuth {

struct MemoryRoom {
  std::uint64_t data_bytes = 0;  // the memory in use, without the backlog and replicas' buffers
  // Half of the memory that the data leaves free; 0 if unknown. The other half is for the pages
  // that are copied while Redis has a forked child.
  std::uint64_t spare_bytes = 0;
  // The part of `spare_bytes` that the backlog can take without making Redis evict keys or refuse
  // writes. Unlike a replica's buffer, the backlog counts against maxmemory.
  std::uint64_t spare_backlog_bytes = 0;
};

// `info` is Redis's INFO. `usable_bytes` is the memory that Redis may use, or 0 if that is unknown.
// INFO does not show a container's limit, so maxmemory is then taken to be 60 % of the memory.
// Without a maxmemory either, only a fraction of the data's size counts as spare.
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
    constexpr std::uint64_t kStockBufferBytes = 256 * kMiB;  // what Redis itself allows a replica
    room.spare_bytes = std::min(room.spare_bytes, std::max(kStockBufferBytes, room.data_bytes / 4));
    room.spare_backlog_bytes = std::min(room.spare_bytes, room.data_bytes / 10);
  }
  if (maxmemory != 0)
    room.spare_backlog_bytes = std::min(room.spare_bytes, less(maxmemory, room.data_bytes) / 2);
  return room;
}

}  // namespace azimuth
