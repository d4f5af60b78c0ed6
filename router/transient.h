// The errors with which a server refuses a command, without running it, for a reason that may pass.
// Azimuth retries after these errors, for a single data set as for shards, and times the wait with
// an Outage. Pure.
#pragma once

#include <cstdint>
#include <string_view>

namespace azimuth {

enum class Transient : std::uint8_t {
  kNone,         // an ordinary error, for the client
  kLoading,      // the server reads its data
  kNotPrimary,   // it has become a replica
  kNoReplicas,   // it has fewer replicas than min-replicas-to-write
  kClusterDown,  // a Redis Cluster serves no slot
  kUnserved,     // no server has the slot
  kTryAgain,     // the slot is moving, and the keys are on both sides
};

// `reply` is a whole reply, also that of a refused EXEC. A script that has run may return a similar
// error of its own, so with `of_script` only the servers' exact wordings count.
Transient transient_of(std::string_view reply, bool of_script) noexcept;

// Tracks how long a server has been refusing commands. The hold timeout runs from the first
// refusal. If it restarted for each command, each would delay those after it by a full timeout
// (I14).
class Outage {
 public:
  // Records a refusal. Returns true if the outage has lasted `hold_ms`, so that the caller should
  // stop waiting. Times are milliseconds of one monotonic clock.
  bool outlasts(std::uint64_t hold_ms, std::uint64_t now_ms) noexcept;
  // The last refusal is recent.
  bool lasts(std::uint64_t now_ms) const noexcept { return now_ms < ends_ms_; }

 private:
  std::uint64_t since_ms_ = 0;
  std::uint64_t ends_ms_ = 0;  // when the outage counts as over, unless another refusal comes
};

}  // namespace azimuth
