// Finds out whether a replica usually lacks its read lease (read_leases.h), so that the primary
// answers its reads on `quorum` connections.
//
// Invariant: time counts only while the replica asks for a lease and one leader answers. So a quiet
// replica, a stalled primary and a failover report nothing. Pure.
#pragma once

#include <cstdint>
#include <deque>

#include "conf/instant.h"
#include "health/replication/read_leases.h"

namespace azimuth {

inline constexpr Duration kLeaseLackWindow = seconds(15);
// With a longer round trip, a lease ends before the next one arrives.
inline constexpr Duration kLeaseRoundTripMax = kReadLeaseLasts - kReadLeaseRenewal;

struct LeaseLack {
  enum class Cause : std::uint8_t {
    kNone,
    kTooFar,   // a lease is nearly over when it arrives
    kFarther,  // the other replicas are so much nearer to the primary that this one is late
    kTrails,   // the replica is near, but its Redis is late
  };
  Cause cause = Cause::kNone;
  std::uint64_t round_trip_ms = 0;  // of a question to the leader

  explicit operator bool() const { return cause != Cause::kNone; }
};

class LeaseLackWatch {
 public:
  // Call whenever HeldLease::until may have changed. A new `epoch` forgets the past.
  void on_lease(Instant now, std::uint64_t epoch, Instant until);
  // Call when the leader answers the question sent at `asked`, before the call of on_lease().
  void on_answer(Instant now, Instant asked);

  // Has a cause once the lease was lacking for over half of kLeaseLackWindow. It keeps one until
  // that share is down to a third, so that a replica at the limit does not flap.
  LeaseLack lack(Instant now) const;

 private:
  struct Second {
    Instant start;
    Duration lacking = {};
    Duration quickest_answer = {};  // 0 without an answer
  };

  Second& second_at(Instant now);
  void count_until(Instant now);

  std::uint64_t epoch_ = 0;
  std::deque<Second> seconds_;  // the oldest first
  Instant counted_until_, heard_until_, held_until_;
  bool is_reported_ = false;
};

}  // namespace azimuth
