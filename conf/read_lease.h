// What a reader needs to know of a replica's read lease. The rules for granting and holding leases
// are in health/replication/read_leases.h. Pure.
#pragma once

#include <cstdint>

#include "conf/consistency.h"

namespace azimuth {

// Whether such a session's reads must see every acknowledged `quorum` write at a replica (I19).
constexpr bool needs_read_lease(Consistency level, Durability durability) noexcept {
  return durability == Durability::kQuorum && minds_floor(level);
}

// These values are part of the wire format.
enum class LeaseStanding : std::uint8_t {
  kExempt,   // the guarantee does not cover this replica, so it answers without a lease
  kHeld,     // the replica may answer
  kRefused,  // the leader is heard, but there is no usable lease: the primary answers
  kAwaited,  // the leader has not been heard lately: the read waits
};

// Valid for the reads that had begun when the lease was looked up.
struct ReadLease {
  LeaseStanding standing = LeaseStanding::kExempt;
  std::uint64_t offset = 0;  // if held: the replica must have applied this offset

  bool admits(std::uint64_t applied) const {
    return standing == LeaseStanding::kExempt ||
           (standing == LeaseStanding::kHeld && applied >= offset);
  }
  friend bool operator==(const ReadLease&, const ReadLease&) = default;
};

}  // namespace azimuth
