// Sizes the limit of a replica's output buffer. That buffer holds all writes that arrive during a
// full copy. Redis ends the copy at the limit, by default after a minute above 64 MiB.
//
// Invariants: azimuth replaces only Redis's default limit and its own. Its own limit carries a
// mark, so it is recognised after a restart and after CONFIG REWRITE. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "conf/limits.h"
#include "health/redis/memory_room.h"

namespace azimuth {

inline constexpr const char* kBufferLimitName = "client-output-buffer-limit";

// The replicas' part of client-output-buffer-limit, with Redis's defaults. 0 bytes mean no limit.
struct ReplicaLimit {
  std::uint64_t hard_bytes = kStockBufferBytes;
  std::uint64_t soft_bytes = 64 * kMiB;
  std::uint64_t soft_seconds = 60;

  // Parses the setting as CONFIG GET shows it. Returns nullopt if it has no part for replicas.
  static std::optional<ReplicaLimit> in(std::string_view setting);
  // Returns a value for CONFIG SET, which leaves the limits of other clients as they are.
  std::string text() const;
  bool is_by_azimuth() const;
  bool is_by_operator() const { return !is_by_azimuth() && *this != ReplicaLimit{}; }

  friend bool operator==(const ReplicaLimit&, const ReplicaLimit&) = default;
};

// Returns the limit that should replace `present`: twice the data and at least 1 GiB, as far as the
// spare memory holds `buffers` (1 or more) of that size. Without room for Redis's default hard
// limit, returns the default, or a share of `room.small_buffer_bytes` if that is set. An operator's
// limit stays, and so does one that is nearly right.
ReplicaLimit replica_limit_for(const ReplicaLimit& present, const MemoryRoom& room,
                               std::uint64_t buffers);

// Returns `setting` with Redis's default in place of a limit that azimuth has set. That limit suits
// one machine, so members neither share nor compare it.
std::string without_own_limit(std::string setting);

}  // namespace azimuth
